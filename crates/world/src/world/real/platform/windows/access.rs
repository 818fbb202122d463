//! The access lists of files, as texts in SDDL. The standard library cannot set them.

#![allow(unsafe_code, reason = "no maintained library wraps these calls")]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::os::windows::io::FromRawHandle;
use std::path::{Component, Path, Prefix};
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::{GENERIC_READ, GENERIC_WRITE, INVALID_HANDLE_VALUE, LocalFree};
use windows_sys::Win32::Security::Authorization::{
    ConvertSecurityDescriptorToStringSecurityDescriptorW, ConvertStringSecurityDescriptorToSecurityDescriptorW,
    GetNamedSecurityInfoW, SDDL_REVISION_1, SE_FILE_OBJECT,
};
use windows_sys::Win32::Security::{DACL_SECURITY_INFORMATION as DACL, SECURITY_ATTRIBUTES, SetFileSecurityW};
use windows_sys::Win32::Storage::FileSystem::{
    CREATE_NEW, CreateDirectoryW, CreateFileW, FILE_ATTRIBUTE_NORMAL, FILE_SHARE_DELETE, FILE_SHARE_READ,
    FILE_SHARE_WRITE,
};

use super::calls::wide;

/// A valid security descriptor, in memory that Windows has allocated.
pub struct Access(*mut c_void);

impl Access {
    pub fn parse(sddl: &str) -> io::Result<Access> {
        let (sddl, mut parsed) = (wide(sddl), null_mut());
        // SAFETY: the text ends with a zero. After a success, `parsed` is a descriptor that we must free.
        succeeded(unsafe {
            ConvertStringSecurityDescriptorToSecurityDescriptorW(
                sddl.as_ptr(),
                SDDL_REVISION_1,
                &raw mut parsed,
                null_mut(),
            )
        })?;
        Ok(Access(parsed))
    }

    pub fn of(path: &Path) -> io::Result<Access> {
        let (path, mut found) = (long(path)?, null_mut());
        let (owner, group, dacl, sacl) = (null_mut(), null_mut(), null_mut(), null_mut());
        // SAFETY: the path ends with a zero, and the parts may be null. After a success, we must free `found`.
        match unsafe {
            GetNamedSecurityInfoW(path.as_ptr(), SE_FILE_OBJECT, DACL, owner, group, dacl, sacl, &raw mut found)
        } {
            0 => Ok(Access(found)),
            code => Err(io::Error::from_raw_os_error(code.cast_signed())),
        }
    }

    pub fn sddl(&self) -> io::Result<String> {
        let mut text = null_mut();
        // SAFETY: the descriptor is valid. After a success, `text` ends with a zero. It is freed after it is copied.
        unsafe {
            succeeded(ConvertSecurityDescriptorToStringSecurityDescriptorW(
                self.0,
                SDDL_REVISION_1,
                DACL,
                &raw mut text,
                null_mut(),
            ))?;
            let copy: Vec<u16> = (0..).map(|at| *text.add(at)).take_while(|unit| *unit != 0).collect();
            LocalFree(text.cast());
            Ok(String::from_utf16_lossy(&copy))
        }
    }

    /// Replaces the list of a file or directory, but not of the files in it.
    pub fn apply(&self, path: &Path) -> io::Result<()> {
        let path = long(path)?;
        // SAFETY: the path ends with a zero, and the descriptor is valid.
        succeeded(unsafe { SetFileSecurityW(path.as_ptr(), DACL, self.0) })
    }

    pub fn create_dir(&self, path: &Path) -> io::Result<()> {
        let path = long(path)?;
        // SAFETY: the path ends with a zero, and the attributes outlive the call.
        succeeded(unsafe { CreateDirectoryW(path.as_ptr(), &self.attributes()) })
    }

    /// For reading and writing. It must not exist.
    pub fn create_file(&self, path: &Path) -> io::Result<File> {
        let (path, rights) = (long(path)?, GENERIC_READ | GENERIC_WRITE);
        // As the standard library does, so that an open file can be renamed and removed.
        let shared = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
        // SAFETY: the path ends with a zero, and the attributes outlive the call. Nobody else owns the new handle.
        unsafe {
            match CreateFileW(
                path.as_ptr(),
                rights,
                shared,
                &self.attributes(),
                CREATE_NEW,
                FILE_ATTRIBUTE_NORMAL,
                null_mut(),
            ) {
                INVALID_HANDLE_VALUE => Err(io::Error::last_os_error()),
                handle => Ok(File::from_raw_handle(handle)),
            }
        }
    }

    fn attributes(&self) -> SECURITY_ATTRIBUTES {
        SECURITY_ATTRIBUTES {
            nLength: size_of::<SECURITY_ATTRIBUTES>() as u32,
            lpSecurityDescriptor: self.0,
            bInheritHandle: 0,
        }
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        // SAFETY: Windows has allocated it for this value alone.
        unsafe { LocalFree(self.0) };
    }
}

fn succeeded(result: i32) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// The form of a path that can have more than 260 characters.
fn long(path: &Path) -> io::Result<Vec<u16>> {
    let path = std::path::absolute(path)?;
    let on_drive =
        matches!(path.components().next(), Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::Disk(_)));
    Ok(if on_drive { r"\\?\" } else { "" }.encode_utf16().chain(wide(path)).collect())
}
