//! `Commands` runs the commands of one script: it converts the arguments of `redis.call` to words, and the reply to
//! Lua values.

use std::borrow::Cow;
use std::ffi::CStr;

use mlua::{Lua, Result};
use smallvec::SmallVec;

use super::errors::Failures;
use super::limits::Guard;
use super::redis;
use super::stack::{Argument, Callee, Stack};
use crate::args::{INLINE_WORDS, WordList};
use crate::doubles::{format_double, show_double};
use crate::value::{Failure, Value};

pub(super) struct Commands<'a> {
    pub(super) lua: &'a Lua,
    pub(super) guard: &'a Guard,
    pub(super) call: &'a mut dyn FnMut(&[&[u8]]) -> Value,
    pub(super) failures: &'a mut Failures,
}

/// An argument as a word. Zero has no sign, so that it parses as an integer.
fn word_of(argument: Argument<'_>) -> Option<Cow<'_, [u8]>> {
    let number = match argument {
        Argument::Text(text) => return Some(text.into()),
        Argument::Number(number) => number,
        Argument::Other => return None,
    };
    Some(format_double(if number == 0.0 { 0.0 } else { number }).into_bytes().into())
}

impl Callee for Commands<'_> {
    fn run(&mut self, arguments: &mut dyn Iterator<Item = Argument<'_>>) -> Result<Value> {
        let refusal = |text| Ok(Value::Error(Failure::new(text)));
        let mut words = SmallVec::<_, INLINE_WORDS>::with_capacity(arguments.size_hint().0);
        for argument in arguments {
            match word_of(argument) {
                Some(word) => words.push(word),
                None => return refusal("ERR Lua redis lib command arguments must be strings or integers"),
            }
        }
        if words.is_empty() {
            return refusal("ERR Please specify at least one argument for this redis lib call");
        }
        let words: WordList = words.iter().map(|word| &**word).collect();
        self.guard.check_size(words.iter().map(|word| word.len()).sum())?;
        match (self.call)(&words) {
            Value::Error(failure) if failure.is_own_limit() => Err(self.guard.abort(failure)),
            reply => self.guard.check().map(|()| reply),
        }
    }

    fn push(&mut self, stack: &mut Stack, reply: Value) -> Result<()> {
        if redis::uses_resp3(self.lua) { self.resp3(stack, reply) } else { self.resp2(stack, reply) }
    }
}

/// Pushes a table with one field, such as `{ok = "OK"}`.
fn tagged(stack: &mut Stack, tag: &CStr, push: impl FnOnce(&mut Stack) -> Result<()>) -> Result<()> {
    stack.table(0)?;
    push(stack)?;
    stack.set_field(tag)
}

impl Commands<'_> {
    fn resp2(&mut self, stack: &mut Stack, reply: Value) -> Result<()> {
        match reply {
            Value::Nil | Value::NilArray => stack.boolean(false),
            Value::Status(text) => tagged(stack, c"ok", |stack| stack.bytes(text.as_bytes())),
            Value::Error(failure) => {
                tagged(stack, c"err", |stack| stack.bytes(failure.text.as_bytes()))?;
                self.failures.remember(failure);
                Ok(())
            }
            Value::Integer(number) => stack.number(number as f64),
            Value::Bool(truth) => stack.number(f64::from(truth)),
            Value::Bytes(bytes) | Value::Verbatim(_, bytes) => stack.bytes(&bytes),
            Value::Double(number) => show_double(number, |text| stack.bytes(text.as_bytes())),
            Value::BigNumber(digits) => stack.bytes(digits.as_bytes()),
            Value::Array(items) | Value::Set(items) => self.list(stack, items, Self::resp2),
            Value::ByKey(pairs) => self.resp2(stack, Value::nested(pairs)),
            Value::Blocked(blocked) => self.resp2(stack, blocked.otherwise),
            Value::Map(pairs) | Value::Pairs(pairs) => {
                self.list(stack, pairs.into_iter().flat_map(<[Value; 2]>::from).collect(), Self::resp2)
            }
        }
    }

    fn resp3(&mut self, stack: &mut Stack, reply: Value) -> Result<()> {
        match reply {
            Value::Nil | Value::NilArray => stack.nil(),
            Value::Bool(truth) => stack.boolean(truth),
            Value::Array(items) => self.list(stack, items, Self::resp3),
            Value::Status(_) | Value::Error(_) | Value::Integer(_) | Value::Bytes(_) => self.resp2(stack, reply),
            Value::Double(number) => tagged(stack, c"double", |stack| stack.number(number)),
            Value::BigNumber(digits) => tagged(stack, c"big_number", |stack| stack.bytes(digits.as_bytes())),
            Value::Verbatim(format, text) => tagged(stack, c"verbatim_string", |stack| {
                tagged(stack, c"format", |stack| stack.bytes(&format))?;
                stack.bytes(&text)?;
                stack.set_field(c"string")
            }),
            Value::Pairs(pairs) => self.resp3(stack, Value::nested(pairs)),
            Value::Blocked(blocked) => self.resp3(stack, blocked.otherwise),
            Value::Map(pairs) | Value::ByKey(pairs) => tagged(stack, c"map", |stack| self.map(stack, pairs)),
            Value::Set(items) => {
                tagged(stack, c"set", |stack| self.map(stack, items.into_iter().map(|item| (item, Value::Bool(true)))))
            }
        }
    }

    fn list(
        &mut self,
        stack: &mut Stack,
        items: Vec<Value>,
        push: fn(&mut Self, &mut Stack, Value) -> Result<()>,
    ) -> Result<()> {
        stack.table(items.len())?;
        (1..).zip(items).try_for_each(|(index, item)| {
            self.guard.step()?;
            push(self, stack, item)?;
            stack.set_item(index)
        })
    }

    fn map(&mut self, stack: &mut Stack, pairs: impl IntoIterator<Item = (Value, Value)>) -> Result<()> {
        stack.table(0)?;
        pairs.into_iter().try_for_each(|(name, value)| {
            self.guard.step()?;
            self.resp3(stack, name)?;
            self.resp3(stack, value)?;
            stack.set_pair()
        })
    }
}
