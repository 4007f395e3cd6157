//! `State` is a Lua interpreter that runs one script after another.
//!
//! Invariant: every table that two scripts can reach is read-only, and `run` resets the settings of the libraries.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_memory::caps;
use kvs_protocol::ErrorCode;
use mlua::{Error, Function, Lua, LuaOptions, MultiValue, StdLib, Table, Value as LuaValue};

use super::commands::Commands;
use super::errors::{self, Failures};
use super::library::{self, Call, Functions};
use super::limits::{Guard, Limit};
use super::reply::Converter;
use super::script::Script;
use super::{bit, cjson, cmsgpack, compiler, random, redis, stack, structs};
use crate::value::{Failure, Value};

/// The functions that only the prelude calls.
const INTERNALS: Functions = &[
    ("translate", translate),
    ("loadstring", load_string),
    ("refuse_search", |call| Err(call.guard.exceed(Limit::Search))),
];

pub(super) struct State {
    lua: Lua,
    guard: Arc<Guard>,
    globals: Table,
    /// The function that the prelude returns.
    runner: Function,
    /// The scripts that ran in this state, by digest.
    functions: HashMap<String, Function>,
}

impl State {
    pub(super) fn new(time_limit: Duration) -> Result<Self, Failure> {
        Self::create(Arc::new(Guard::new(time_limit))).map_err(|error| internal(&error))
    }

    fn create(guard: Arc<Guard>) -> mlua::Result<Self> {
        let standard = StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::COROUTINE | StdLib::OS | StdLib::DEBUG;
        let lua = Lua::new_with(standard, LuaOptions::new())?;
        let native = lua.create_table()?;
        for (name, functions) in [
            ("bit", bit::FUNCTIONS),
            ("cjson", cjson::FUNCTIONS),
            ("cmsgpack", cmsgpack::FUNCTIONS),
            ("internal", INTERNALS),
            ("math", random::FUNCTIONS),
            ("redis", redis::FUNCTIONS),
            ("struct", structs::FUNCTIONS),
        ] {
            native.raw_set(name, library::create(&lua, &guard, functions)?)?;
        }
        for (name, function) in ["call", "pcall"].into_iter().zip(stack::functions(&lua)?) {
            native.raw_set(name, function)?;
        }
        native.raw_set("null", LuaValue::NULL)?;
        let runner = lua.load(include_str!("prelude.lua")).set_name("=prelude").call(native)?;
        // The globals are frozen, so Luau may resolve them when it loads a script, and call built-in functions directly.
        lua.globals().set_safeenv(true);
        stack::set_interrupt(&lua, Arc::clone(&guard))?;
        Ok(Self { globals: lua.globals(), lua, guard, runner, functions: HashMap::new() })
    }

    /// Runs a script. After an `Err`, the state must be dropped.
    pub(super) fn run(
        &mut self,
        script: &Script,
        keys: &[&[u8]],
        args: &[&[u8]],
        call: &mut dyn FnMut(&[&[u8]]) -> Value,
    ) -> Result<Value, Failure> {
        self.guard.start();
        let max_bytes = self.lua.used_memory() + self.guard.memory_bytes();
        let function = self.prepare(script, keys, args);
        let reply = function.and_then(|function| self.execute(script, function, max_bytes, call));
        let reply = reply.map_err(|error| errors::message_of(&self.guard, &error).map_or(error, Error::runtime));
        match self.guard.failure() {
            Some(failure) => Err(failure),
            None => reply.map_err(|error| internal(&error)),
        }
    }

    /// A new state has no garbage, and none of the functions of past scripts.
    pub(super) fn is_worth_keeping(&self) -> bool {
        self.lua.used_memory() <= caps::IDLE_INTERPRETER.bytes()
    }

    fn prepare(&mut self, script: &Script, keys: &[&[u8]], args: &[&[u8]]) -> mlua::Result<Function> {
        // Under a memory limit, mlua wraps each allocation in a protected call, which costs more than a short script.
        // The server has limited the size of the arguments already.
        self.lua.set_memory_limit(0)?;
        cjson::reset(&self.lua);
        random::reset(&self.lua);
        redis::reset(&self.lua);
        self.globals.set_readonly(false);
        self.globals.raw_set("KEYS", self.strings(keys)?)?;
        self.globals.raw_set("ARGV", self.strings(args)?)?;
        self.globals.set_readonly(true);
        if let Some(function) = self.functions.get(script.digest()) {
            return Ok(function.clone());
        }
        let function = compiler::instantiate(&self.lua, "user_script", script.bytecode())?;
        self.functions.insert(script.digest().to_owned(), function.clone());
        Ok(function)
    }

    fn strings(&self, words: &[&[u8]]) -> mlua::Result<Table> {
        self.lua.create_sequence_from(words.iter().map(mlua::LuaString::wrap))
    }

    fn execute(
        &self,
        script: &Script,
        function: Function,
        max_bytes: usize,
        call: &mut dyn FnMut(&[&[u8]]) -> Value,
    ) -> mlua::Result<Value> {
        let mut failures = Failures::default();
        let mut commands = Commands { lua: &self.lua, guard: &self.guard, call, failures: &mut failures };
        self.lua.set_memory_limit(max_bytes)?;
        let (succeeded, result, line): (bool, LuaValue, u32) =
            stack::serve(&mut commands, || self.runner.call(function))?;
        if succeeded {
            return Converter::new(&self.guard, &failures, redis::uses_resp3(&self.lua)).convert(&result, 0);
        }
        Ok(Value::Error(failures.with_text(errors::describe(&self.guard, &result, script.digest(), line)?)))
    }
}

fn internal(error: &Error) -> Failure {
    let message = errors::one_line(error.to_string().as_bytes());
    Failure { code: ErrorCode::Internal, text: format!("ERR the Lua interpreter failed: {message}") }
}

fn translate(call: &Call<'_>) -> mlua::Result<MultiValue> {
    match errors::translate(call.guard, call.value(1))? {
        Some(message) => call.returns_bytes(&message),
        None => call.returns(call.value(1)),
    }
}

/// Returns the function, or nil and a message.
fn load_string(call: &Call<'_>) -> mlua::Result<MultiValue> {
    match compiler::compile(&call.bytes(1)?).map_err(|failure| Error::runtime(failure.text))? {
        Ok(bytecode) => call.returns(compiler::instantiate(call.lua, "loadstring", &bytecode)?),
        Err(message) => call.returns((LuaValue::Nil, format!("loadstring:{message}"))),
    }
}
