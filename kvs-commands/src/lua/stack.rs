//! Passes values to and from Luau through its C interface, and holds all unsafe code of the crate. mlua makes a
//! reference for each string and table, which takes longer than most commands.
//!
//! Invariants:
//! * a [`Stack`] exists only inside a protected call. Luau raises an error as a C++ exception, which unwinds through the
//!   frames of Rust and runs their destructors;
//! * a `Stack` pops only the values that it has pushed;
//! * a panic of a command never unwinds through Luau.
#![expect(unsafe_code, reason = "Luau's C interface is unsafe")]

use std::any::Any;
use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::ptr::NonNull;
use std::sync::{Arc, OnceLock};

use mlua::{Error, Function, Lua, MultiValue, Result, VmState, ffi, lua_State};

use super::limits::{Guard, is_check_due};
use crate::value::Value;

/// Builds values on the stack of a Lua thread.
pub(super) struct Stack {
    state: *mut lua_State,
    pushed: usize,
}

impl Stack {
    /// Returns the values that `push` leaves on the stack.
    pub(super) fn build(lua: &Lua, push: impl FnOnce(&mut Self) -> Result<()>) -> Result<MultiValue> {
        let mut result = Ok(());
        // SAFETY: `exec_raw` makes a protected call, and the state does not outlive it.
        let values = unsafe { lua.exec_raw((), |state| result = push(&mut Self { state, pushed: 0 })) }?;
        result.map(|()| values)
    }

    pub(super) fn nil(&mut self) -> Result<()> {
        // SAFETY: `slot` has made room for one value.
        self.slot().map(|state| unsafe { ffi::lua_pushnil(state) })
    }

    pub(super) fn boolean(&mut self, truth: bool) -> Result<()> {
        // SAFETY: `slot` has made room for one value.
        self.slot().map(|state| unsafe { ffi::lua_pushboolean(state, truth.into()) })
    }

    pub(super) fn number(&mut self, number: f64) -> Result<()> {
        // SAFETY: `slot` has made room for one value.
        self.slot().map(|state| unsafe { ffi::lua_pushnumber(state, number) })
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) -> Result<()> {
        // SAFETY: `slot` has made room for one value, and Luau copies the bytes.
        self.slot().map(|state| _ = unsafe { ffi::lua_pushlstring(state, bytes.as_ptr().cast(), bytes.len()) })
    }

    /// Pushes an empty table with room for a list of `items`.
    pub(super) fn table(&mut self, items: usize) -> Result<()> {
        let items = c_int::try_from(items).map_err(|_| Error::StackError)?;
        // SAFETY: `slot` has made room for one value.
        self.slot().map(|state| unsafe { ffi::lua_createtable(state, items, 0) })
    }

    /// Pops a value into the table below it.
    pub(super) fn set_item(&mut self, index: usize) -> Result<()> {
        let index = c_int::try_from(index).map_err(|_| Error::StackError)?;
        // SAFETY: `table_below` has checked the table and the value.
        self.table_below(1).map(|state| unsafe { ffi::lua_rawseti_(state, -2, index) })
    }

    /// Like [`set_item`](Self::set_item), under a name.
    pub(super) fn set_field(&mut self, name: &CStr) -> Result<()> {
        // SAFETY: `table_below` has checked the table and the value.
        self.table_below(1).map(|state| unsafe { ffi::lua_rawsetfield(state, -2, name.as_ptr()) })
    }

    /// Pops a value and its key into the table below them.
    pub(super) fn set_pair(&mut self) -> Result<()> {
        // SAFETY: `table_below` has checked the table and both values. Luau raises an error for a key that is nil or NaN.
        self.table_below(2).map(|state| unsafe { ffi::lua_rawset(state, -3) })
    }

    fn slot(&mut self) -> Result<*mut lua_State> {
        // SAFETY: the state is that of a running function.
        if unsafe { ffi::lua_checkstack(self.state, 1) } == 0 {
            return Err(Error::StackError);
        }
        self.pushed += 1;
        Ok(self.state)
    }

    /// Checks that a table lies below the last `count` values, which the caller then pops.
    fn table_below(&mut self, count: u8) -> Result<*mut lua_State> {
        let index = -1 - c_int::from(count);
        // SAFETY: the index is that of a pushed value.
        if self.pushed <= count.into() || unsafe { ffi::lua_type(self.state, index) } != ffi::LUA_TTABLE {
            return Err(Error::StackError);
        }
        self.pushed -= usize::from(count);
        Ok(self.state)
    }
}

/// Makes each call, return and loop iteration a [step](Guard::step). mlua's handler takes longer than most steps, so it
/// runs only for those that need a check.
pub(super) fn set_interrupt(lua: &Lua, guard: Arc<Guard>) -> Result<()> {
    /// mlua has one handler for all states.
    static HANDLER: OnceLock<Option<unsafe extern "C-unwind" fn(*mut lua_State, c_int)>> = OnceLock::new();

    unsafe extern "C-unwind" fn interrupt(state: *mut lua_State, collector_phase: c_int) {
        if collector_phase < 0
            && is_check_due()
            && let Some(Some(handler)) = HANDLER.get()
        {
            // SAFETY: mlua has installed this handler for the state, and it gets Luau's arguments.
            unsafe { handler(state, collector_phase) }
        }
    }

    lua.set_interrupt(move |_| guard.check().map(|()| VmState::Continue));
    // SAFETY: the callbacks live as long as the state, and Luau allows a change of `interrupt` at any time.
    unsafe { lua.exec_raw((), |state| _ = HANDLER.set((*ffi::lua_callbacks(state)).interrupt.replace(interrupt))) }
}

/// An argument of `redis.call`.
pub(super) enum Argument<'a> {
    Text(&'a [u8]),
    Number(f64),
    Other,
}

/// Serves `redis.call` and `redis.pcall`. An `Err` of either method ends the script as one that has exceeded a limit.
pub(super) trait Callee {
    /// Runs a command. It must not run Lua code.
    fn run(&mut self, arguments: &mut dyn Iterator<Item = Argument<'_>>) -> Result<Value>;

    /// Pushes a reply as one value.
    fn push(&mut self, stack: &mut Stack, reply: Value) -> Result<()>;
}

struct Serving<'a> {
    callee: &'a mut dyn Callee,
    panic: Option<Box<dyn Any + Send>>,
}

thread_local! {
    /// The callee of the script that this thread runs. Its lifetime is that of the call of [`serve`].
    static SERVING: Cell<Option<NonNull<Serving<'static>>>> = const { Cell::new(None) };
}

/// Lets `callee` serve the [`functions`] while `script` runs. A panic of the callee continues afterwards.
pub(super) fn serve<T>(callee: &mut dyn Callee, script: impl FnOnce() -> T) -> T {
    struct Restore(Option<NonNull<Serving<'static>>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            SERVING.set(self.0);
        }
    }

    let mut serving = Serving { callee, panic: None };
    let restore = Restore(SERVING.replace(Some(NonNull::from(&mut serving).cast())));
    let result = script();
    drop(restore);
    serving.panic.map_or(result, |panic| resume_unwind(panic))
}

/// Creates `redis.call`, which raises an error reply, and `redis.pcall`, which returns it.
pub(super) fn functions(lua: &Lua) -> Result<[Function; 2]> {
    // SAFETY: both functions follow the rules of the C interface.
    unsafe { Ok([lua.create_c_function(call::<true>)?, lua.create_c_function(call::<false>)?]) }
}

unsafe extern "C-unwind" fn call<const RAISES: bool>(state: *mut lua_State) -> c_int {
    // SAFETY: `serve` withdraws the pointer before its target ends. No other reference is in use, because a callee runs
    // no Lua code.
    let serving = SERVING.get().map(|mut serving| unsafe { serving.as_mut() });
    let failed = serving.filter(|serving| serving.panic.is_none()).and_then(|Serving { callee, panic }| {
        // SAFETY: these are the arguments of this function, which stay on the stack. Reading them raises no error, so no
        // C++ exception meets `catch_unwind`.
        let mut arguments = unsafe { (1..=ffi::lua_gettop(state)).map(|index| argument(state, index)) };
        let ran = catch_unwind(AssertUnwindSafe(|| callee.run(&mut arguments)));
        let reply = ran.map_err(|payload| *panic = Some(payload)).ok()?.ok()?;
        let (failed, mut stack) = (matches!(reply, Value::Error(_)), Stack { state, pushed: 0 });
        (callee.push(&mut stack, reply).is_ok() && stack.pushed == 1).then_some(failed)
    });
    match failed {
        // SAFETY: the reply is on top of the stack.
        Some(true) if RAISES => unsafe { ffi::lua_error(state) },
        Some(_) => 1,
        // SAFETY: a C function has room for one value. The text is one with which Luau reports a limit, so no `pcall`
        // keeps the script alive.
        None => unsafe {
            ffi::lua_settop(state, 0);
            ffi::lua_pushstring_(state, c"stack overflow".as_ptr());
            ffi::lua_error(state)
        },
    }
}

/// # Safety
/// The value at `index` must stay on the stack during `'a`.
unsafe fn argument<'a>(state: *mut lua_State, index: c_int) -> Argument<'a> {
    // SAFETY: a string is neither converted nor moved, and its length is that of its bytes.
    unsafe {
        match ffi::lua_type(state, index) {
            ffi::LUA_TSTRING => {
                let mut length = 0;
                let text = ffi::lua_tolstring(state, index, &raw mut length);
                Argument::Text(std::slice::from_raw_parts(text.cast(), length))
            }
            ffi::LUA_TNUMBER => Argument::Number(ffi::lua_tonumber(state, index)),
            _ => Argument::Other,
        }
    }
}
