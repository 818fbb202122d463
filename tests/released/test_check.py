"""Tests each rule on two tiny crates: it releases them, edits their source, and expects exactly the given refusals."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
from check import RUSTDOC_FLAGS, check, release  # noqa: E402
from public import Api  # noqa: E402

CRATES = ("quorate_base", "quorate")
BASE = "pub mod error { pub struct Error; pub type Result<T> = core::result::Result<T, Error>; }"
# A comment marks a place for additions.
SOURCE = """
pub use quorate_base::error;
pub mod api {
    pub enum Closed { Unit, Tuple(u8), Named { a: u8 } }
    #[non_exhaustive] pub enum Open { One }
    pub struct Row { pub key: u8 }
    pub struct Empty {}
    pub struct Page<T> { pub rows: T }
    pub struct Handle { pub id: u8, secret: u8 }
    pub trait Disk { fn read(&self); fn sync(&self) {} }
    pub trait Sealed: crate::private::Seal { fn one(&self); }
    pub fn get<T: Clone + Send>(key: &str, row: Row, with: T) -> crate::error::Result<u16> { loop {} }
    pub fn hidden() -> crate::private::Unnamed { loop {} }
    #[derive(Clone, Debug)] pub struct Cursor<'a>(&'a u8);
    impl Iterator for Cursor<'_> { type Item = u8; fn next(&mut self) -> Option<u8> { None } }
    #[derive(Clone)] pub struct Shared<T>(T);
    impl From<u8> for Handle { fn from(_: u8) -> Self { loop {} } }
    impl From<Handle> for String { fn from(_: Handle) -> Self { loop {} } }
    pub trait Coded {}
    impl Coded for crate::error::Error {}
    /* api */
}
pub mod store {
    pub struct Store(());
    impl Store { pub fn write(&self, value: u32) -> Self { loop {} } /* methods */ }
    #[non_exhaustive] pub enum Subject { Key }
    /* store */
}
mod private { pub trait Seal {} pub struct Unnamed { pub size: u8 } /* private */ }
/* root */
"""


def compile_crate(program: str, directory: Path, crate: str, *flags: str) -> subprocess.CompletedProcess[str]:
    command = [os.environ.get(program.upper(), program), f"{crate}.rs", "--edition=2024", "--crate-type=lib", "-L.", *flags]
    command += [f"--extern={other}" for other in CRATES[: (*CRATES, "program").index(crate)]]
    return subprocess.run(command, cwd=directory, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}, capture_output=True, text=True)


def build(program: str, directory: Path, crate: str, source: str) -> None:
    (directory / f"{crate}.rs").write_text(source)
    flags = [*RUSTDOC_FLAGS, "-o."] if program == "rustdoc" else ["--emit=metadata"]
    result = compile_crate(program, directory, crate, *flags)
    assert result.returncode == 0, result.stderr


class Rules(unittest.TestCase):
    released: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.released = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.released)
        build("rustc", cls.released, "quorate_base", BASE)
        build("rustdoc", cls.released, "quorate_base", BASE)
        build("rustdoc", cls.released, "quorate", SOURCE)
        lists = cls.released / "lists"
        lists.mkdir()
        (lists / "added.txt").write_text("# A comment.\n\n")
        release(Api(cls.released, list(CRATES)), lists, {crate: lists / f"{crate}.rs" for crate in CRATES})

    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)
        shutil.copytree(self.released, self.directory, dirs_exist_ok=True)

    def edit(self, edits: dict[str, str], program: str = "rustdoc") -> None:
        source = SOURCE
        for old, new in edits.items():
            self.assertEqual(source.count(old), 1, old)
            source = source.replace(old, new)
        build(program, self.directory, "quorate", source)

    def expect(self, edits: dict[str, str], *refusals: str, added: str | None = None) -> None:
        """Without `added`, all new names are listed, which must not excuse them from any other rule."""
        self.edit(edits)
        api, lists = Api(self.directory, list(CRATES)), self.directory / "lists"
        (lists / "added.txt").write_text("\n".join(check(api, lists)[1]) if added is None else added)
        problems, _ = check(api, lists)
        self.assertEqual(len(problems), len(refusals), problems)
        for refusal in refusals:
            self.assertTrue(any(refusal in problem for problem in problems), (refusal, problems))

    def compile_lists(self, edits: dict[str, str]) -> subprocess.CompletedProcess[str]:
        self.edit(edits, "rustc")
        macros = Path(__file__).with_name("macros.rs").read_text()
        (self.directory / "program.rs").write_text(macros + '#[path = "lists/quorate.rs"] mod list;')
        return compile_crate("rustc", self.directory, "program", "--emit=metadata", "-Dwarnings", "-Aunused_imports")

    def test_the_lists_compile_until_an_exhaustive_type_grows(self) -> None:
        result = self.compile_lists({"{ One }": "{ One, Two }", "secret: u8": "secret: u8, more: u8"})
        self.assertEqual(result.returncode, 0, result.stderr)
        errors = self.compile_lists({"Unit,": "Unit, Extra,", "pub key: u8": "pub key: u8, pub value: u8"}).stderr
        self.assertIn("Closed::Extra` not covered", errors)
        self.assertRegex(errors, "does not mention field `value`|requires `..`")

    def test_a_name_is_gone(self) -> None:
        self.expect({"pub fn write": "fn write"}, "Store::write was released, and is gone")

    def test_a_new_name_must_be_listed(self) -> None:
        self.expect({"/* api */": "pub fn put() {}"}, "are new", "api::old in added.txt", added="quorate::api::old")

    def test_exhaustive_types_get_no_variants_or_fields(self) -> None:
        edits = {
            "Unit,": "Unit, Extra,",
            "Tuple(u8)": "Tuple(u8, u8)",
            "a: u8": "a: u8, b: u8",
            "pub key: u8": "pub key: u8, pub value: u8",
            "Empty {}": "Empty { pub first: u8 }",
            "pub rows: T": "pub rows: T, next: u8",
        }
        fields = [f"new field `{word}`" for word in ("b", "value", "first")]
        self.expect(edits, "new variant `Extra`", "now:      (u8, u8)", "Page was released without private fields", *fields)

    def test_exhaustive_types_stay_exhaustive(self) -> None:
        edits = {old: f"#[non_exhaustive] {old}" for old in ("pub enum Closed", "pub struct Row", "Named {", "Unit,")}
        refusals = [f"{word} was released as exhaustive, so `#[non_exhaustive]`" for word in ("Closed", "Row", "Named")]
        self.expect(edits, *refusals, "Unit was released with another signature")

    def test_other_types_can_grow(self) -> None:
        self.expect({
            "{ One }": "{ One, Two }",
            "{ Key }": "{ Key, Prefix { length: u8 } }",
            "secret: u8": "secret: u8, pub more: u8",
            "pub size: u8": "pub size: u8, pub more: u8",
            "fn read(&self);": "fn read(&self) {} fn trim(&self) {}",
            "fn one(&self);": "fn one(&self); fn two(&self);",
        })

    def test_a_trait_requires_no_more(self) -> None:
        edits = {"fn sync(&self) {}": "fn sync(&self); fn trim(&self);"}
        self.expect(edits, "Disk::trim is a new required member", "now:      required fn(&self)")

    def test_signatures_stay(self) -> None:
        edits = {
            "value: u32": "value: u64",
            "pub key: u8": "pub key: i8",
            "Clone + Send": "Clone + Send + Sync",
            "pub size: u8": "pub size: u16",
            "fn sync(&self) {}": "fn sync(&self) {} fn generic<T>(&self) {}",
        }
        words = ("Store::write", "Row::key", "api::get", "Unnamed::size", "api::Disk")
        self.expect(edits, *(f"{word} was released with another signature" for word in words))

    def test_impls_stay(self) -> None:
        edits = {
            "Clone, Debug": "Debug",
            "impl From<u8> for Handle { fn from(_: u8)": "impl From<u16> for Handle { fn from(_: u16)",
            "impl From<Handle> for String { fn from(_: Handle) -> Self { loop {} } }": "",
            "impl Coded for crate::error::Error {}": "",
        }
        lost = {"Cursor": "Clone", "Handle": "convert::From<u8>", "Error": "Coded"}
        refusals = [f"{word} was released with `impl {text}`" for word, text in lost.items()]
        self.expect(edits, *refusals, "`impl convert::From<Handle> for String`")

    def test_associated_types_stay(self) -> None:
        edits = {"u8; fn next(&mut self) -> Option<u8>": "u16; fn next(&mut self) -> Option<u16>"}
        self.expect(edits, "Cursor was released with `impl Iterator { Item = u8 }`")

    def test_an_impl_requires_no_more(self) -> None:
        shared = "pub struct Shared<T>(T);"
        stricter = "impl<T: Copy> Clone for Shared<T> { fn clone(&self) -> Self { loop {} } }"
        self.expect({f"#[derive(Clone)] {shared}": shared + stricter}, "`impl Clone for Shared<T> where T: Clone`")

    def test_auto_traits_stay(self) -> None:
        edits = {"secret: u8": "secret: std::rc::Rc<u8>", "Store(())": "Store(std::marker::PhantomPinned)"}
        lost = [("Handle", "Send"), ("Handle", "Sync"), ("Store", "marker::Unpin")]
        self.expect(edits, *(f"{word} was released with `impl {text}`" for word, text in lost))

    def test_impls_can_be_added_and_moved(self) -> None:
        self.expect({
            "Clone, Debug": "Debug, PartialEq",
            "impl From<u8> for Handle { fn from(_: u8) -> Self { loop {} } }": "",
            "/* private */": """type Alias = crate::api::Handle;
                impl From<u8> for Alias { fn from(_: u8) -> Self { loop {} } }
                impl Clone for crate::api::Cursor<'_> { fn clone(&self) -> Self { loop {} } }""",
        }, added="")

    def test_some_impls_promise_nothing(self) -> None:
        impls = """#[doc(hidden)] pub mod internal { pub trait Writes {} pub struct Plan; }
            impl internal::Writes for store::Store {}
            impl From<internal::Plan> for store::Store { fn from(_: internal::Plan) -> Self { loop {} } }
            fn body() { struct Local; impl From<Local> for store::Store { fn from(_: Local) -> Self { loop {} } } }
            impl Drop for store::Store { fn drop(&mut self) {} }"""
        self.edit({"/* root */": impls})
        lists = self.directory / "lists"
        release(Api(self.directory, list(CRATES)), lists, {crate: lists / f"{crate}.rs" for crate in CRATES})
        self.expect({}, added="")

    def test_a_signature_sees_through_an_alias(self) -> None:
        build("rustdoc", self.directory, "quorate_base", BASE.replace("<T, Error>", "<T, ()>"))
        self.expect({}, "error::Result was released with another", "api::get was released with another")

    def test_code_can_move_and_be_spelled_differently(self) -> None:
        base = BASE + "#[doc(hidden)] pub mod internal { pub struct Record { pub key: u8 } }"
        build("rustc", self.directory, "quorate_base", base)
        build("rustdoc", self.directory, "quorate_base", base)
        self.expect({
            "pub struct Row { pub key: u8 }": "pub use quorate_base::internal::Record as Row;",
            "<T: Clone + Send>(key:": "<T: Send>(name:",
            "crate::error::Result<u16>": "Result<u16, quorate_base::error::Error> where T: Clone",
            "pub fn write(&self, value: u32) -> Self { loop {} }": "",
            "/* private */": """use crate::store::Store;
                impl Store { #[doc(hidden)] pub const fn write(&self, _: u32) -> Store { loop {} } }""",
        }, added="")

    def test_internal_promises_nothing(self) -> None:
        internal = """#[doc(hidden)] pub mod internal {
            pub use crate::private::{Mode, Unnamed};
            pub struct Writer { pub mode: Mode }
            pub trait Writes { fn writer(&self) -> Writer; }
            impl Writes for crate::store::Store { fn writer(&self) -> Writer { loop {} } }
        }"""
        self.expect({"/* root */": internal, "/* private */": "pub enum Mode { Fast }"}, added="")

    def test_internal_must_be_hidden(self) -> None:
        self.expect({"/* root */": "pub mod internal {}"}, "quorate::internal promises nothing")

    def test_internal_types_do_not_leak(self) -> None:
        edits = {
            "/* root */": "#[doc(hidden)] pub mod internal { pub struct Writer; pub struct Plan; pub use crate::private::Mode; }",
            "/* private */": "pub struct Mode;",
            "/* api */": "pub fn writer() -> Vec<crate::internal::Writer> { loop {} } pub use crate::internal::Plan;",
            "{ One }": "{ One, Two(crate::private::Mode) }",
        }
        self.expect(edits, "api::writer exposes `Writer`", "api::Plan exposes `Plan`", "Open::Two exposes `Mode`")

    def test_new_names_are_in_the_modules_for_users(self) -> None:
        edits = {
            "/* root */": "pub mod extra { pub fn inside() {} }",
            "/* store */": "pub const LIMIT: u8 = 1; #[doc(hidden)] pub mod internal {}",
            "/* methods */": "#[doc(hidden)] pub fn read(&self) {}",
            "/* api */": "pub fn put() {}",
        }
        words = ("quorate::extra", "store::LIMIT", "store::internal", "Store::read")
        self.expect(edits, *(f"{word} is a new name outside" for word in words))

    def test_new_types_are_non_exhaustive(self) -> None:
        types = """pub enum Mode { A } pub struct Options { pub a: u8 } pub struct Opaque(u8);
            #[non_exhaustive] pub enum Kind { A } #[non_exhaustive] pub struct Report { pub a: u8 }"""
        self.expect({"/* api */": types}, "Mode is a new enum", "Options is a new struct")


if __name__ == "__main__":
    unittest.main()
