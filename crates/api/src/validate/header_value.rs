//! The values that a config entry gives to headers. Envoy reads `%NAME%` in them as a variable.
//!
//! Only listed variables are allowed. Envoy rejects all routes for an unknown one, and some known ones read its
//! environment or its files. The routes of a service run in the sidecars of its callers, whose secrets those are.

/// The variables without an argument.
const PLAIN_VARIABLES: &[&str] = &[
    "DOWNSTREAM_LOCAL_ADDRESS",
    "DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_LOCAL_PORT",
    "DOWNSTREAM_REMOTE_ADDRESS",
    "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_REMOTE_PORT",
    "HOSTNAME",
    "PROTOCOL",
    "RESPONSE_CODE",
    "RESPONSE_CODE_DETAILS",
    "RESPONSE_FLAGS",
    "START_TIME",
    "UPSTREAM_CLUSTER",
    "UPSTREAM_HOST",
    "UPSTREAM_PEER_URI_SAN",
    "UPSTREAM_REMOTE_ADDRESS",
    "UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
    "UPSTREAM_REMOTE_PORT",
];

/// # Errors
/// The first variable that is not allowed, or a lone `%`.
pub(super) fn check_variables(value: &str) -> Result<(), String> {
    let mut rest = value;
    while let Some((_, after)) = rest.split_once('%') {
        // An argument can have a `%` of its own. `%%` has an empty name.
        let (mut variable, mut tail) = after.split_once('%').ok_or("write '%%' for '%'")?;
        if variable.contains('(')
            && let Some(end) = after.find(")%")
        {
            (variable, tail) = (&after[..=end], &after[end + 2..]);
        }
        if !variable.is_empty() && !is_allowed(variable) {
            return Err(format!("quorate lacks the variable %{variable}%: remove it, or write '%%' for '%'"));
        }
        rest = tail;
    }
    Ok(())
}

fn is_allowed(variable: &str) -> bool {
    match variable.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some(("REQ" | "RESP", header)) => consists_of(header.strip_prefix(':').unwrap_or(header), "-_."),
        // In a format, `n` can stand for a new line.
        Some(("START_TIME", format)) => consists_of(format, "%-+.:/ ") && !format.contains('n'),
        _ => PLAIN_VARIABLES.contains(&variable),
    }
}

/// Whether the text is not empty, and has only letters, digits and these signs.
fn consists_of(text: &str, signs: &str) -> bool {
    !text.is_empty() && text.chars().all(|sign| sign.is_ascii_alphanumeric() || signs.contains(sign))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_variables_pass() {
        for value in ["", "10%%", "%%foo%%", "%%%HOSTNAME%%PROTOCOL%", "(%REQ(:path)%)%%", "t=%START_TIME(%s.%3f)%"] {
            assert_eq!(check_variables(value), Ok(()), "{value}");
        }
        for (value, named) in [
            ("10%", "write '%%'"),
            ("%HOSTNAME%%", "write '%%'"),
            ("%foo%", "%foo%"),
            ("a%%%ENVIRONMENT(KEY)%", "%ENVIRONMENT(KEY)%"),
            (r#"%COALESCE({"operators":[{"command":"ENVIRONMENT","param":"KEY"}]})%"#, "%COALESCE("),
            ("%REQ(a):1%%ENVIRONMENT(KEY)%", "%REQ(a):1%"),
            ("%START_TIME(%s)%%SECRET(a)%", "%SECRET(a)%"),
            ("%START_TIME(%n)%", "%START_TIME(%n)%"),
            ("%REQ()%", "%REQ()%"),
            ("%REQ(a%", "%REQ(a%"),
        ] {
            assert!(check_variables(value).is_err_and(|reason| reason.contains(named)), "{value}");
        }
    }
}
