//! `POST /v1/diff`: the difference that the command line prints, for the web UI.

use axum::body::Body;
use http::{HeaderMap, Method};
use quorate_store::validation::diff_lines;
use similar::ChangeTag;

use crate::acl::{AccessLevel, AclResource};
use crate::api::decode::Unknown;
use crate::api::diff::{DiffRequest, DiffRun};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::HttpError;
use crate::http::{HandlerResult, ServerCall};
use crate::limits::MIB;

/// The body of `POST /v1/diff`, and the line breaks in its two texts.
const MAX_DIFF: usize = 16 * MIB;
const MAX_DIFF_LINES: usize = 600_000;

/// It changes nothing, although its method is POST.
pub const PATH: &str = "/v1/diff";

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::POST,
    path: PATH,
    docs: "Compares two texts line by line, for a token that may read some key, some service or the tokens.",
    parameters: &[],
    body: RequestBodyKind::Json("The two texts."),
    needs: &[Permission::Key(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
    by: ServedBy::Server,
    handler: Handler::Server(|call, body| boxed(compare(call, body))),
}];

async fn compare(call: ServerCall, body: Body) -> HandlerResult {
    // The work is for those who can read something that people edit.
    let authorizer = call.store.local_authorizer(&call.caller)?;
    let may_read = |resource| authorizer.permissions().allows_some(resource, "", AccessLevel::Read);
    if !(may_read(AclResource::Key)
        || may_read(AclResource::Service)
        || authorizer.permissions().allows(AclResource::Acl, "", AccessLevel::Read))
    {
        authorizer.demand(AclResource::Key, "", AccessLevel::Read)?;
    }
    let body = call.read_body(body, &BodyLimit::new("Request body", MAX_DIFF, "compare shorter texts")).await?;
    let request: DiffRequest = body::json(&call, &body, Unknown::Refused)?;
    let breaks = [&request.before, &request.after].map(|text| text.matches(['\n', '\r']).count());
    if breaks.iter().sum::<usize>() > MAX_DIFF_LINES {
        let text = format!("The texts have more than {} line breaks: compare shorter texts", MAX_DIFF_LINES);
        return Err(HttpError::new(http::StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    let runs = call.store.run_parser(&call.caller, body.len(), move || runs(&request)).await?;
    call.send(HeaderMap::new(), LazyJson::built(&call.account, runs)?).await
}

fn runs(request: &DiffRequest) -> Vec<DiffRun> {
    let diff = diff_lines(&request.before, &request.after);
    let run = |operation| {
        let mut run = DiffRun::default();
        for line in diff.iter_changes(operation) {
            let side = match line.tag() {
                ChangeTag::Equal => &mut run.equal,
                ChangeTag::Delete => &mut run.deleted,
                ChangeTag::Insert => &mut run.inserted,
            };
            side.push(line.value().into());
        }
        run
    };
    diff.ops().iter().map(run).collect()
}
