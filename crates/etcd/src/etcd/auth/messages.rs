//! The messages about users and roles.

use bytes::Bytes;
use serde_json::Value;

use crate::etcd::json::{self, GatewayJson, JsonSink};
use crate::etcd::messages::{ResponseHeader, messages};

messages! {
    NameRequest {
        1 name: String = (string),
    }
    RoleRequest {
        1 role: String = (string),
    }
    UserAddRequest {
        1 name: String = (string),
        2 password: String = (string),
        3 options: Option<UserAddOptions> = (message, optional),
        4 hashed_password: String = (string),
    }
    UserAddOptions {
        1 no_password: bool = (bool),
    }
    ChangePasswordRequest {
        1 name: String = (string),
        2 password: String = (string),
        3 hashed_password: String = (string),
    }
    GrantRoleRequest {
        1 user: String = (string),
        2 role: String = (string),
    }
    RevokeRoleRequest {
        1 name: String = (string),
        2 role: String = (string),
    }
    GrantPermissionRequest {
        1 name: String = (string),
        2 perm: Option<Permission> = (message, optional),
    }
    RevokePermissionRequest {
        1 role: String = (string),
        2 key: Bytes = (bytes = "bytes"),
        3 range_end: Bytes = (bytes = "bytes"),
    }
    Permission {
        1 perm_type as "permType": i32 = (int32) [READ WRITE READWRITE],
        2 key: Bytes = (bytes = "bytes"),
        3 range_end: Bytes = (bytes = "bytes"),
    }
    UsersResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 users: Vec<String> = (string, repeated),
    }
    RolesResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 roles: Vec<String> = (string, repeated),
    }
    PermissionsResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 perm: Vec<Permission> = (message, repeated),
    }
}
