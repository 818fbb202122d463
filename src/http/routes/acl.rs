//! Endpoints of access control: tokens, policies and roles.

use http::Method;

use super::super::parameters::{FRESH, Parameter, WAIT, flag, text};
use super::{By, Content, Right, Route, answer};
use crate::http::v1::acl;

use super::Access::{Read, Write};
use super::Content::{Json, Nothing};
use super::Right::{Acl, Agent};

const POLICY: Parameter = text("policy", "Only those with the policy of this id.");

pub static ROUTES: &[Route] = &[
    Route {
        method: Method::PUT,
        path: "/v1/acl/bootstrap",
        docs: "Creates the first token, which has all rights.",
        parameters: &[],
        body: Json("The secret of the token (`BootstrapSecret`). Can be empty."),
        needs: &[],
        by: By::Server,
        handler: |call, body| answer(acl::bootstrap(call, body)),
    },
    Route {
        method: Method::GET,
        path: "/v1/acl/replication",
        docs: "Shows that tokens are not replicated from another datacenter.",
        parameters: &[],
        body: Nothing,
        needs: &[],
        by: By::Server,
        handler: |call, _| answer(acl::replication(call)),
    },
    read(
        "/v1/acl/tokens",
        "Lists the tokens (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                POLICY,
                text("role", "Only those with the role of this id."),
                text("servicename", "Only those with the identity of this service."),
                text("authmethod", "Only tokens of a login. There are none."),
            ],
        ],
        &[Acl(Read)],
        |call, _| answer(acl::tokens(call)),
    ),
    write("/v1/acl/token", "Creates a token.", Json("Its policies and roles."), |call, body| {
        answer(acl::set_token(call, body))
    }),
    read("/v1/acl/token/self", "Shows the token of the request (blocking).", &[FRESH, WAIT], &[], |call, _| {
        answer(acl::own_token(call))
    }),
    read(
        "/v1/acl/token/{*accessor}",
        "Shows a token (blocking), with its policies and roles in full if asked to (`expanded`).",
        &[FRESH, WAIT, &[flag("expanded", "Adds its policies and roles in full.")]],
        &[Acl(Read)],
        |call, _| answer(acl::token(call)),
    ),
    write(
        "/v1/acl/token/{*accessor}",
        "Replaces a token, or with `/clone` at the end creates another one with the same rights.",
        Json("The whole token."),
        |call, body| answer(acl::set_token(call, body)),
    ),
    delete("/v1/acl/token/{*accessor}", "Deletes a token.", |call, _| answer(acl::delete_token(call))),
    read(
        "/v1/acl/policies",
        "Lists the policies, without their rules (blocking).",
        &[FRESH, WAIT],
        &[Acl(Read)],
        |call, _| answer(acl::policies(call)),
    ),
    write("/v1/acl/policy", "Creates a policy.", Json("Its `Name` and `Rules`."), |call, body| {
        answer(acl::set_policy(call, body))
    }),
    read(
        "/v1/acl/policy/{*id}",
        "Shows a policy, by its id, or by its name after `name/` (blocking).",
        &[FRESH, WAIT],
        &[Acl(Read)],
        |call, _| answer(acl::policy(call)),
    ),
    write("/v1/acl/policy/{*id}", "Replaces a policy.", Json("The whole policy."), |call, body| {
        answer(acl::set_policy(call, body))
    }),
    delete("/v1/acl/policy/{*id}", "Deletes a policy.", |call, _| answer(acl::delete_policy(call))),
    read("/v1/acl/roles", "Lists the roles (blocking).", &[FRESH, WAIT, &[POLICY]], &[Acl(Read)], |call, _| {
        answer(acl::roles(call))
    }),
    write("/v1/acl/role", "Creates a role.", Json("Its `Name` and its policies."), |call, body| {
        answer(acl::set_role(call, body))
    }),
    read(
        "/v1/acl/role/{*id}",
        "Shows a role, by its id, or by its name after `name/` (blocking).",
        &[FRESH, WAIT],
        &[Acl(Read)],
        |call, _| answer(acl::role(call)),
    ),
    write("/v1/acl/role/{*id}", "Replaces a role.", Json("The whole role."), |call, body| {
        answer(acl::set_role(call, body))
    }),
    delete("/v1/acl/role/{*id}", "Deletes a role.", |call, _| answer(acl::delete_role(call))),
    Route {
        method: Method::PUT,
        path: "/v1/agent/token/{*kind}",
        docs: "Sets a token of this agent, such as the one for requests without a token (`default`).",
        parameters: &[],
        body: Json("The secret, as `Token`. An empty one removes it."),
        needs: &[Agent(Write)],
        by: By::Node,
        handler: |call, body| answer(acl::agent_token(call, body)),
    },
];

type Handler = fn(super::super::Call, axum_core::body::Body) -> super::Answering;

const fn read(
    path: &'static str,
    docs: &'static str,
    parameters: &'static [&'static [Parameter]],
    needs: &'static [Right],
    handler: Handler,
) -> Route {
    Route { method: Method::GET, path, docs, parameters, body: Nothing, needs, by: By::Server, handler }
}

const fn write(path: &'static str, docs: &'static str, body: Content, handler: Handler) -> Route {
    Route { method: Method::PUT, path, docs, parameters: &[], body, needs: &[Acl(Write)], by: By::Server, handler }
}

const fn delete(path: &'static str, docs: &'static str, handler: Handler) -> Route {
    let (method, body) = (Method::DELETE, Nothing);
    Route { method, path, docs, parameters: &[], body, needs: &[Acl(Write)], by: By::Server, handler }
}
