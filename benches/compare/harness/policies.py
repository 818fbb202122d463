"""The rules of the tokens in a cluster with access control."""


def rule(kind: str, name: str, level: str) -> str:
    return f'{kind} "{name}" {{ policy = "{level}" }}\n'


DNS = rule("node_prefix", "", "read") + rule("service_prefix", "", "read") + rule("query_prefix", "", "read")

AGENT = rule("node_prefix", "agent-", "write") + rule("service_prefix", "", "read")

# A program that finds all services and owns a folder of keys. It also has rights in the folders and services of
# other teams, which makes about 100 rules.
APPLICATION = "".join(
    [
        DNS,
        rule("key_prefix", "app/", "write"),
        rule("session_prefix", "", "write"),
        *(rule("key_prefix", f"teams/team-{team}/config/", "read") for team in range(32)),
        *(rule("key", f"teams/team-{team}/config/secret", "deny") for team in range(32)),
        *(rule("service", f"team-{team}-gateway", "write") for team in range(32)),
    ]
)
