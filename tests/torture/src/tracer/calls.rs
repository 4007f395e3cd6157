//! The x86-64 system calls that change or fsync files, and the registers that hold their arguments.
//!
//! Invariant: every call that can change a file in the watched directory is either listed in this module or reported as
//! [`UNSEEN`].

use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::libc::{self, c_long, user_regs_struct};
use nix::unistd::Pid;

/// The name reported for a call that lets a program change files without the tracer noticing, such as a shared writable
/// `mmap`.
pub(super) const UNSEEN: &str = "unseen";
/// The longest path that is read from a process, in bytes.
const MAX_PATH_BYTES: usize = 4096;

/// Calls that take a file descriptor, each with the index of that argument.
const BY_DESCRIPTOR: [(c_long, &str, usize); 16] = [
    (libc::SYS_write, "write", 0),
    (libc::SYS_writev, "writev", 0),
    (libc::SYS_pwrite64, "pwrite64", 0),
    (libc::SYS_pwritev, "pwritev", 0),
    (libc::SYS_pwritev2, "pwritev2", 0),
    (libc::SYS_fsync, "fsync", 0),
    (libc::SYS_fdatasync, "fdatasync", 0),
    (libc::SYS_sync_file_range, "sync_file_range", 0),
    (libc::SYS_syncfs, "syncfs", 0),
    (libc::SYS_ftruncate, "ftruncate", 0),
    (libc::SYS_fallocate, "fallocate", 0),
    (libc::SYS_fchmod, "fchmod", 0),
    (libc::SYS_ioctl, "ioctl", 0),
    (libc::SYS_sendfile, "sendfile", 0),
    (libc::SYS_splice, "splice", 2),
    (libc::SYS_copy_file_range, "copy_file_range", 2),
];

/// Calls that take paths, each with the indexes of the path arguments.
const BY_PATH: [(c_long, &str, &[usize]); 9] = [
    (libc::SYS_creat, "creat", &[0]),
    (libc::SYS_truncate, "truncate", &[0]),
    (libc::SYS_rename, "rename", &[0, 1]),
    (libc::SYS_unlink, "unlink", &[0]),
    (libc::SYS_mkdir, "mkdir", &[0]),
    (libc::SYS_rmdir, "rmdir", &[0]),
    (libc::SYS_link, "link", &[0, 1]),
    (libc::SYS_symlink, "symlink", &[1]),
    (libc::SYS_chmod, "chmod", &[0]),
];

/// Calls that take paths relative to an open directory. The directory's descriptor is the argument before each path.
const BY_RELATIVE_PATH: [(c_long, &str, &[usize]); 8] = [
    (libc::SYS_renameat, "renameat", &[1, 3]),
    (libc::SYS_renameat2, "renameat2", &[1, 3]),
    (libc::SYS_unlinkat, "unlinkat", &[1]),
    (libc::SYS_mkdirat, "mkdirat", &[1]),
    (libc::SYS_linkat, "linkat", &[1, 3]),
    (libc::SYS_symlinkat, "symlinkat", &[2]),
    (libc::SYS_fchmodat, "fchmodat", &[1]),
    (libc::SYS_mknodat, "mknodat", &[1]),
];

/// Opening a file changes the directory only with one of these flags.
const CREATING: u64 = (libc::O_CREAT | libc::O_TRUNC) as u64;
/// The `mmap` flag that makes writes to a mapping reach its file.
const SHARED: u64 = libc::MAP_SHARED as u64;
const WRITABLE: u64 = libc::PROT_WRITE as u64;

/// Whether a stopped thread is entering a call, not returning from it.
pub(super) fn is_entry(registers: &user_regs_struct) -> bool {
    // At the entry of a system call, the kernel sets `rax` to `-ENOSYS`.
    registers.rax == negative(Errno::ENOSYS)
}

/// Whether the current call creates an `io_uring` instance, which can change any file.
pub(super) fn is_io_uring_setup(registers: &user_regs_struct) -> bool {
    c_long::try_from(registers.orig_rax) == Ok(libc::SYS_io_uring_setup)
}

/// The name of the current call and the affected files, if the call can change or fsync a file.
pub(super) fn changes_files(pid: Pid, registers: &user_regs_struct) -> Option<(&'static str, Vec<PathBuf>)> {
    let number = c_long::try_from(registers.orig_rax).ok()?;
    let arguments = [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8];
    if number == libc::SYS_mmap {
        let writes = registers.r10 & SHARED != 0 && registers.rdx & WRITABLE != 0;
        return writes.then(|| (UNSEEN, opened(pid, registers.r8).into_iter().collect()));
    }
    let opening = match number {
        libc::SYS_open if registers.rsi & CREATING != 0 => Some(("open", text_at(pid, registers.rdi))),
        libc::SYS_openat if registers.rdx & CREATING != 0 => {
            Some(("openat", path_in(pid, registers.rdi, registers.rsi)))
        }
        _ => None,
    };
    if let Some((name, path)) = opening {
        return Some((name, path.into_iter().collect()));
    }
    if let Some((_, name, register)) = BY_DESCRIPTOR.iter().find(|(known, ..)| *known == number) {
        return Some((name, opened(pid, arguments[*register]).into_iter().collect()));
    }
    // For a rename, return the new path first, because it shows which file is replaced.
    if let Some((_, name, registers)) = BY_PATH.iter().find(|(known, ..)| *known == number) {
        let paths = registers.iter().rev().filter_map(|register| text_at(pid, arguments[*register]));
        return Some((name, paths.collect()));
    }
    let (_, name, registers) = BY_RELATIVE_PATH.iter().find(|(known, ..)| *known == number)?;
    let path = |register: &usize| path_in(pid, arguments[*register - 1], arguments[*register]);
    Some((name, registers.iter().rev().filter_map(path).collect()))
}

/// The number of bytes to write, if the call has such an argument.
pub(super) fn count_of_write(registers: &user_regs_struct) -> Option<u64> {
    let number = c_long::try_from(registers.orig_rax).ok()?;
    [libc::SYS_write, libc::SYS_pwrite64].contains(&number).then_some(registers.rdx)
}

/// Changes the number of bytes to write.
pub(super) fn set_count(registers: &mut user_regs_struct, count: u64) {
    registers.rdx = count;
}

/// Skips the current call.
pub(super) fn skip(registers: &mut user_regs_struct) {
    registers.orig_rax = u64::MAX;
}

/// Makes the current call return an error.
pub(super) fn set_result(registers: &mut user_regs_struct, errno: Errno) {
    registers.rax = negative(errno);
}

fn negative(errno: Errno) -> u64 {
    (-i64::from(errno as i32)).cast_unsigned()
}

/// The path of an open file.
fn opened(pid: Pid, descriptor: u64) -> Option<PathBuf> {
    // Only the lower half of the register has the file descriptor.
    let descriptor = descriptor & u64::from(u32::MAX);
    std::fs::read_link(format!("/proc/{pid}/fd/{descriptor}")).ok()
}

/// Reads a path at `address` in the process. Resolves a relative path against the directory descriptor `directory`.
fn path_in(pid: Pid, directory: u64, address: u64) -> Option<PathBuf> {
    let path = text_at(pid, address)?;
    Some(opened(pid, directory).unwrap_or_default().join(path))
}

/// The path at an address in the process.
fn text_at(pid: Pid, address: u64) -> Option<PathBuf> {
    let memory = std::fs::File::open(format!("/proc/{pid}/mem")).ok()?;
    let mut bytes = vec![0; MAX_PATH_BYTES];
    // The read may be short, because the memory after the path may be unmapped.
    let count = memory.read_at(&mut bytes, address).ok()?;
    let end = bytes[..count].iter().position(|byte| *byte == 0)?;
    bytes.truncate(end);
    Some(std::ffi::OsString::from_vec(bytes).into())
}
