//! Imports tokens with their secrets, policies, roles, auth methods and binding rules.
//!
//! A token that links to a policy or a role which cannot be imported is left out as well, because that may have had its
//! deny rules. If a policy may change its meaning, the report names it.

use std::collections::BTreeSet;
use std::time::Duration;

use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::fields::{self, FieldNameTree};
use super::record::{ConsulRecord, DeferredRecords};
use super::report::ImportReport;
use crate::acl::{self, AclRules};
use crate::api::acl as api;
use crate::api::decode::Unknown;
use crate::api::login::{self, Extended};
use crate::limits::{MAX_DESCRIPTION, MAX_POLICY};
use crate::secret::Secret;
use crate::state::acl::{
    ANONYMOUS, AclChange, AclExtension, AclGrants, AclPolicy, AclRole, AclToken, AuthMethod, MANAGEMENT, NodeIdentity,
    READ_ONLY, ServiceIdentity,
};
use crate::state::{Command, ImportedStateBuilder};

#[derive(Default)]
pub struct DeferredAclRecords {
    pub policies: DeferredRecords,
    pub roles: DeferredRecords,
    pub auth_methods: DeferredRecords,
    pub binding_rules: DeferredRecords,
    pub tokens: DeferredRecords,
    /// Whether the first token was created.
    pub bootstrapped: bool,
}

struct AclImporter<'a> {
    builder: &'a mut ImportedStateBuilder,
    report: &'a mut ImportReport,
    /// The ids of the policies and roles that were left out.
    refused: BTreeSet<String>,
    now: u64,
}

type AclImportStep<'a> = fn(&mut AclImporter<'a>, &ConsulRecord) -> Result<(), String>;

impl DeferredAclRecords {
    pub fn import<'a>(
        self,
        builder: &'a mut ImportedStateBuilder,
        report: &'a mut ImportReport,
        now: u64,
    ) -> Result<(), String> {
        if [&self.policies, &self.roles, &self.auth_methods, &self.binding_rules, &self.tokens]
            .iter()
            .all(|value| value.is_empty())
        {
            return Ok(());
        }
        let mut import = AclImporter { builder, report, refused: BTreeSet::new(), now };
        if let AclChange::Initialize { policies, .. } = acl::initial_acl(None, now) {
            import.change(AclChange::Initialize { policies, tokens: Vec::new() })?;
        }
        let steps: [(&'static str, &DeferredRecords, FieldNameTree, AclImportStep<'a>); 5] = [
            ("policies", &self.policies, fields::POLICY, AclImporter::policy),
            ("roles", &self.roles, fields::ROLE, AclImporter::role),
            ("auth methods", &self.auth_methods, fields::AUTH_METHOD, AclImporter::auth_method),
            ("binding rules", &self.binding_rules, fields::BINDING_RULE, AclImporter::binding_rule),
            ("tokens", &self.tokens, fields::TOKEN, AclImporter::token),
        ];
        for (what, records, fields, step) in steps {
            for record in records.iter() {
                let mut record = record?;
                let is_cut = record.cut("Description", MAX_DESCRIPTION);
                let outcome = step(&mut import, &record);
                // It would come back empty, without its deny rules.
                if let (Err(reason), Ok(ANONYMOUS)) = (&outcome, parse_id(&record.text("AccessorID"))) {
                    return Err(format!(
                        "the anonymous token cannot be imported ({reason}). Change it in Consul, and save another snapshot"
                    ));
                }
                import.refused.extend(outcome.is_err().then(|| record.text("ID")));
                if is_cut && outcome.is_ok() {
                    let sentence = format!("{what} have their description cut to {MAX_DESCRIPTION} bytes");
                    import.report.note(&sentence, Some(&|| record.label()));
                }
                import.report.record(what, (&record, &fields), &|| record.label(), outcome);
            }
        }
        if self.bootstrapped || import.builder.state().acl().all_tokens().nth(1).is_some() {
            import.builder.mark_bootstrapped();
        }
        import.change(acl::initial_acl(None, now))
    }
}

impl AclImporter<'_> {
    fn change(&mut self, change: AclChange) -> Result<(), String> {
        self.builder.execute(&Command::Acl(change.into()))
    }

    fn policy(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let api::Policy { id, name, description, rules, datacenters, .. } = record.decode()?;
        let id = parse_id(&id)?;
        let built_in = self.builder.state().acl().policy(id).filter(|_| [MANAGEMENT, READ_ONLY].contains(&id));
        let (new, mut rules) =
            built_in.map_or((true, AclRules::storable(rules)), |row| (false, row.policy.rules.clone()));
        let (is_storable, parsed) = (AclRules::check_storable(&rules).is_ok(), AclRules::of_consul(&rules).ok());
        let is_same = is_storable && parsed.as_ref().is_some_and(|parsed| *parsed == AclRules::of_stored(&rules));
        let rewritten = || parsed.map(|parsed| parsed.to_text()).filter(|text| text.len() <= MAX_POLICY);
        let warning = (!is_same).then(rewritten).map(|rewritten| match rewritten {
            Some(text) => {
                rules = text;
                "policies are rewritten as JSON with the same rules, and lose their comments"
            }
            None => "policies may allow more or less than in Consul: quorate acl policy update says why",
        });
        let policy = AclPolicy { name, description, rules, datacenters: datacenters.unwrap_or_default() };
        self.change(AclChange::SetPolicy { id, new, policy })?;
        if let Some(sentence) = warning {
            self.report.note(sentence, Some(&|| record.label()));
        }
        Ok(())
    }

    fn role(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let (links, extension) = self.links(record)?;
        let role = AclRole { name: record.text("Name"), description: record.text("Description"), grants: links };
        self.change(AclChange::SetRole { id: parse_id(&record.text("ID"))?, new: true, role }.extended(extension))
    }

    fn auth_method(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let method = AuthMethod::from(record.decode::<login::AuthMethod>()?);
        if !["jwt", "kubernetes", "oidc"].contains(&&*method.kind) {
            let sentence = "auth methods refuse new logins: quorate has the types jwt, kubernetes and oidc";
            self.report.note(sentence, Some(&|| record.label()));
        }
        self.change(AclChange::SetAuthMethod(method))
    }

    fn binding_rule(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let rule: login::BindingRule = record.decode()?;
        self.change(AclChange::SetBindingRule { id: parse_id(&rule.id)?, new: true, rule: rule.into() })
    }

    fn token(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let secret = record.text("SecretID");
        let accessor = match &*record.text("AccessorID") {
            "" => derived_id("token", &secret),
            id => parse_id(id)?,
        };
        let ends = record.time("ExpirationTime")?;
        if ends.is_some_and(|ends| ends <= self.now) {
            return Err("they have expired".into());
        }
        let (mut grants, extension) = self.links(record)?;
        if record.text("Type") == "management" && grants == AclGrants::default() {
            grants.policies.push(MANAGEMENT);
        }
        if !record.bytes("Rules").is_empty() {
            grants.policies.push(self.legacy_policy(accessor, &record.text("Rules"))?);
        }
        let token = AclToken {
            secret: Secret(secret),
            description: record.text("Description"),
            grants,
            local: record.get("Local").and_then(rmpv::Value::as_bool).unwrap_or(false),
            created: record.time("CreateTime")?.unwrap_or(self.now),
            ends,
        };
        let life = ends.map(|ends| Duration::from_millis(ends - self.now));
        self.change(AclChange::SetToken { accessor, new: true, token, life }.extended(extension))
    }

    /// Makes a policy of the rules that a token has itself.
    fn legacy_policy(&mut self, accessor: Uuid, rules: &str) -> Result<Uuid, String> {
        let rules = AclRules::of_consul(&AclRules::storable(rules.into()))?.of_legacy_token().to_text();
        AclRules::check_storable(&rules)?;
        let (id, name) = (derived_id("policy", &accessor.to_string()), format!("legacy-{accessor}"));
        let policy = AclPolicy { name: name.clone(), rules, ..AclPolicy::default() };
        self.change(AclChange::SetPolicy { id, new: true, policy })?;
        self.report.note("tokens have their own rules as a policy now", Some(&|| name.clone()));
        Ok(id)
    }

    /// The links of a token or a role, without those to what was deleted.
    fn links(&self, record: &ConsulRecord) -> Result<(AclGrants, AclExtension), String> {
        let Extended { base, extension } =
            Extended::<api::Role>::decode(record.json(), Unknown::Ignored).map_err(|error| error.to_string())?;
        let roles: Vec<api::Link> = record.part("Roles").map_or(Ok(Vec::new()), |roles| roles.decode())?;
        if base.policies.iter().chain(&roles).any(|link| self.refused.contains(&link.id)) {
            return Err("they have a policy or a role that is not imported".into());
        }
        let extension = AclExtension::from(extension);
        extension.templates.iter().try_for_each(|templated| templated.rules().map(drop))?;
        let acl = self.builder.state().acl();
        let ids = |links: &[api::Link]| Vec::from_iter(links.iter().filter_map(|link| Uuid::try_parse(&link.id).ok()));
        let service = |identity: api::ServiceIdentity| ServiceIdentity {
            name: identity.service_name,
            datacenters: identity.datacenters,
        };
        let node =
            |identity: api::NodeIdentity| NodeIdentity { name: identity.node_name, datacenter: identity.datacenter };
        let grants = AclGrants {
            policies: ids(&base.policies).into_iter().filter(|id| acl.policy(*id).is_some()).collect(),
            roles: ids(&roles).into_iter().filter(|id| acl.role(*id).is_some()).collect(),
            services: base.service_identities.into_iter().map(service).collect(),
            nodes: base.node_identities.into_iter().map(node).collect(),
        };
        Ok((grants, extension))
    }
}

fn parse_id(text: &str) -> Result<Uuid, String> {
    Uuid::try_parse(text).map_err(|_| "their id is no UUID".into())
}

/// The same id in every import.
fn derived_id(kind: &str, of: &str) -> Uuid {
    Uuid::from_slice(&Sha256::digest(format!("{kind} {of}"))[..16]).unwrap_or_default()
}
