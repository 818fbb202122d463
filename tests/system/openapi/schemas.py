"""Turns Rust types into schemas of OpenAPI 3.0, by serde's rules. What it does not know is an error. Start with `Schemas`."""

import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from source import Declaration, Node, Source, Type, declarations, text

Json = dict[str, Any]

STRING = {"type": "string"}
BASE64 = {"type": "string", "format": "byte", "nullable": True}
NULL = {"type": "object", "nullable": True, "enum": [None]}
SCALARS: dict[str, Json] = {
    **dict.fromkeys(["String", "str", "IpAddr", "Secret"], STRING),
    **dict.fromkeys(["u8", "u16"], {"type": "integer", "format": "int32", "minimum": 0}),
    **dict.fromkeys(["u32", "usize"], {"type": "integer", "format": "int64", "minimum": 0}),
    **dict.fromkeys(["f64", "coordinate::Number", "metrics::MetricNumber"], {"type": "number", "format": "double"}),
    "u64": {"type": "integer", "format": "uint64", "minimum": 0},
    "i32": {"type": "integer", "format": "int32"},
    "i64": {"type": "integer", "format": "int64"},
    "bool": {"type": "boolean"},
    "Uuid": {"type": "string", "format": "uuid"},
    "duration::GoDuration": {"type": "string", "example": "10s"},
    "Value": {},
    "()": NULL,
}
CASES: dict[str, Callable[[str], str]] = {
    "PascalCase": lambda name: "".join(word.capitalize() for word in name.split("_")),
    "camelCase": lambda name: re.sub("_(.)", lambda found: found[1].upper(), name),
    "lowercase": lambda name: name.lower(),
}
TYPE_ATTRIBUTES = {"rename_all", "default", "deny_unknown_fields"}
FIELD_ATTRIBUTES = {"rename", "alias", "default", "flatten", "skip", "skip_serializing", "skip_serializing_if", "with"}
# The variants of `Type` in config_entry/schema.rs that have no arguments.
CONFIG_SCALARS: dict[str, Json] = {
    "Text": STRING,
    "Texts": {"type": "array", "items": {"anyOf": [STRING, {"type": "number"}]}},
    "Bool": SCALARS["bool"],
    "Number": {"type": "number", "minimum": 0},
    "Duration": SCALARS["duration::GoDuration"],
    "Free": {"type": "object", "additionalProperties": {}},
    "Derived": {"description": "Computed by the server."},
}


class Field(NamedTuple):
    schema: Json
    docs: str
    is_required: bool


def nullable(schema: Json) -> Json:
    return schema | {"nullable": True} if "type" in schema else {"anyOf": [schema, NULL]}


def described(schema: Json, docs: str) -> Json:
    """OpenAPI 3.0 ignores the siblings of `$ref`."""
    if not docs:
        return schema
    docs = re.sub(r"\[([^]]+)\](\([^)]*\))?", r"\1", docs).replace("`None`", "`null`")
    return ({"allOf": [schema]} if "$ref" in schema else schema) | {"description": docs}


def check_attributes(declaration: Declaration, known: set[str]) -> None:
    if unknown := declaration.serde.keys() - known:
        raise ValueError(f"{declaration.name} has the serde attributes {unknown}: describe it in types.toml")


def json_name(member: Declaration, owner: Declaration) -> str:
    case = owner.serde.get("rename_all")
    return member.serde.get("rename") or (CASES[case](member.name) if case else member.name)


class Schemas:
    """The schemas of one direction. A request may omit most fields that a response always has."""

    def __init__(self, source: Source, table: Json, responses: "Schemas | None" = None) -> None:
        """`table` is types.toml. With `responses`, these are the schemas of requests."""
        self.source = source
        self.glossary: dict[str, str] = table["glossary"]
        self.entries: Json = table["types"]
        self.names = {source.parse(entry["rust"]): name for name, entry in self.entries.items() if "rust" in entry}
        self.is_request = responses is not None
        self.reserved = set(responses.components if responses else ())
        self.components: Json = {}
        self.types: dict[str, Type] = {}
        self.undocumented: set[str] = set()

    def parse(self, code: str) -> Json:
        """The schema of a Rust type, or of alternatives with ` | ` between them."""
        alternatives = [self.schema(self.source.parse(one)) for one in code.split(" | ")]
        return alternatives[0] if len(alternatives) == 1 else {"anyOf": alternatives}

    def schema(self, rust: Type) -> Json:
        match rust:
            case Type("Option", (inner,)):
                return self.schema(inner) if self.is_request else nullable(self.schema(inner))
            case Type("Box", (inner,)):
                return self.schema(inner)
            case Type("Vec", (inner,)):
                return {"type": "array", "items": self.schema(inner)}
            case Type("BTreeMap" | "Map", (_, inner)):
                return {"type": "object", "additionalProperties": self.schema(inner)}
        if rust.name in SCALARS:
            return SCALARS[rust.name]
        item = self.source.items.get(rust.name)
        if item and item.node.type == "enum_item":
            variants = list(declarations(item.part("body")))
            if not any(variant.part("body") for variant in variants):
                check_attributes(item, TYPE_ATTRIBUTES)
                return STRING | {"enum": [json_name(variant, item) for variant in variants]}
        return self.component(Type(self.names[rust]) if rust in self.names else rust)

    def component(self, rust: Type) -> Json:
        """A reference to a named schema. `acl::Policy` is named `AclPolicy`, unless types.toml has another name."""
        module, _, name = rust.name.rpartition("::")
        prefix = CASES["PascalCase"](module)
        name = name if prefix in name else prefix + name
        name += "Input" if name in self.reserved else ""
        if name not in self.types:
            self.types[name] = rust
            self.components[name] = self.definition(rust)
        elif self.types[name] != rust:
            raise ValueError(f"{rust.name} and {self.types[name].name} are both named {name}: rename one in types.toml")
        return {"$ref": f"#/components/schemas/{name}"}

    def definition(self, rust: Type) -> Json:
        entry = self.entries.get(rust.name, {})
        if "alternatives" in entry:
            return described(self.parse(" | ".join(entry["alternatives"])), entry["docs"])
        fields = self.fields(rust)
        schema: Json = {"type": "object", "properties": {name: described(one.schema, one.docs) for name, one in fields.items()}}
        if required := [name for name, one in fields.items() if one.is_required]:
            schema["required"] = required
        return described(schema, entry.get("docs") or self.source.items[entry.get("rust", rust.name)].docs)

    def fields(self, rust: Type) -> dict[str, Field]:
        if rust.name not in self.entries:
            return dict(self.declared_fields(rust, replaced=set()))
        entry = self.entries[rust.name]
        own = {}
        for name, (code, docs) in entry.get("fields", {}).items():
            own[name.rstrip("?")] = Field(self.parse(code), docs, is_required=not name.endswith("?"))
        fields = self.fields(self.source.parse(entry["extends"])) if "extends" in entry else {}
        if "rust" in entry:
            fields.update(self.declared_fields(self.source.parse(entry["rust"]), replaced={*own, *entry.get("omit", ())}))
        if kind := entry.get("config_entry"):
            fields = {"Kind": Field(STRING | {"enum": [kind]}, "The kind of the entry.", True)} | fields
            table = self.source.items["schema::" + kind.upper().replace("-", "_")].part("value")
            fields.update((name, Field(one, "", False)) for name, one in self.config_schema(table)["properties"].items())
        return fields | own

    def declared_fields(self, rust: Type, replaced: set[str]) -> Iterator[tuple[str, Field]]:
        """The fields of a struct. serde writes a variant with data as an object with one field."""
        item = self.source.items.get(rust.name)
        if not item or not item.derives_serde:
            raise ValueError(f"{rust.name} is unknown or derives no trait of serde: describe it in types.toml")
        check_attributes(item, TYPE_ATTRIBUTES)
        for member in declarations(item.part("body")):
            name = json_name(member, item)
            is_variant = member.node.type == "enum_variant"
            inner = self.source.resolve(member.part("body").named_children[0] if is_variant else member.part("type"), rust)
            if name in replaced or member.serde.keys() & {"skip", "skip_serializing"} or inner.name == "IgnoredAny":
                continue
            check_attributes(member, FIELD_ATTRIBUTES)
            if "flatten" in member.serde:
                yield from self.declared_fields(inner, replaced)
                continue
            if self.is_request:
                is_optional = "default" in item.serde | member.serde or inner.name == "Option"
            else:
                is_optional = "skip_serializing_if" in member.serde
            docs = member.docs or self.glossary.get(name, "")
            if not docs:
                self.undocumented.add(f"{rust.name}::{member.name}")
            yield name, Field(self.field_schema(member, inner), docs, not is_optional and not is_variant)

    def field_schema(self, member: Declaration, rust: Type) -> Json:
        match member.serde:
            case {"with": "value" | "kv::value"}:
                return BASE64
            case {"with": "or_null"}:
                return nullable(self.schema(rust))
            case {"with": module}:
                raise ValueError(f"{member.name} is encoded by {module}: describe it in types.toml")
            case {"skip_serializing_if": "Option::is_none"}:
                return self.schema(rust.arguments[0])
        return self.schema(rust)

    def config_schema(self, node: Node) -> Json:
        """Config entries have tables of fields instead of structs. The result is empty for a field that quorate refuses."""
        if node.type == "reference_expression":
            return self.config_schema(node.child_by_field_name("value"))
        if node.type == "array_expression":
            rows = (row.named_children for row in node.named_children if row.type != "line_comment")
            fields = {text(name).strip('"'): self.config_schema(kind) for name, kind in rows}
            return {"type": "object", "properties": {name: schema for name, schema in fields.items() if schema}}
        name = text(node.child_by_field_name("function") or node)
        if name in ("Tenant", "Foreign"):
            return {}
        if node.type == "identifier":
            return CONFIG_SCALARS.get(name) or self.config_schema(self.source.items[f"schema::{name}"].part("value"))
        inner = self.config_schema(node.child_by_field_name("arguments").named_children[0])
        wrapped: dict[str, Json] = {
            "Object": inner,
            "Always": inner,
            "List": {"type": "array", "items": inner},
            "Named": {"type": "object", "additionalProperties": inner},
        }
        return wrapped[name]
