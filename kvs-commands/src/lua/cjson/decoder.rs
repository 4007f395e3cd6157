//! Reads JSON as Redis does. Unlike a strict parser, it accepts strings of any bytes, and by default numbers such as
//! `+1`, `0x1f` and `nan`.

use mlua::{Error, Lua, Result, Value as LuaValue};

use super::settings::Settings;
use crate::lua::limits::Guard;

pub(super) fn decode(lua: &Lua, guard: &Guard, settings: Settings, text: &[u8]) -> Result<LuaValue> {
    if text.len() >= 2 && text[..2].contains(&0) {
        return Err(Error::runtime("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { lua, guard, settings, text, place: 0, token_start: 0 };
    let first = decoder.token()?;
    let value = decoder.value(first, 0)?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => Err(decoder.unexpected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`.
    Mark(u8),
    Scalar(LuaValue),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    lua: &'a Lua,
    guard: &'a Guard,
    settings: Settings,
    text: &'a [u8],
    place: usize,
    /// The place that an error names.
    token_start: usize,
}

impl Decoder<'_> {
    fn value(&mut self, token: Token, depth: usize) -> Result<LuaValue> {
        self.guard.check_depth(depth)?;
        match token {
            Token::Scalar(value) => Ok(value),
            Token::Mark(b'{' | b'[') if depth >= self.settings.decode_depth => {
                let (depth, place) = (depth + 1, self.place);
                Err(Error::runtime(format!("Found too many nested data structures ({depth}) at character {place}")))
            }
            Token::Mark(b'{') => self.object(depth + 1),
            Token::Mark(b'[') => self.array(depth + 1),
            other => Err(self.unexpected("value", &other)),
        }
    }

    fn object(&mut self, depth: usize) -> Result<LuaValue> {
        let table = self.lua.create_table()?;
        let mut next = self.first_element(b'}')?;
        while let Some(token) = next {
            let Token::Scalar(name @ LuaValue::String(_)) = token else {
                return Err(self.unexpected("object key string", &token));
            };
            let token = match self.token()? {
                Token::Mark(b':') => self.token()?,
                other => return Err(self.unexpected("colon", &other)),
            };
            table.raw_set(name, self.value(token, depth)?)?;
            next = self.next_element(b'}', "comma or object end")?;
        }
        Ok(LuaValue::Table(table))
    }

    fn array(&mut self, depth: usize) -> Result<LuaValue> {
        let table = self.lua.create_table()?;
        let mut next = self.first_element(b']')?;
        while let Some(token) = next {
            table.raw_push(self.value(token, depth)?)?;
            next = self.next_element(b']', "comma or array end")?;
        }
        Ok(LuaValue::Table(table))
    }

    fn first_element(&mut self, end: u8) -> Result<Option<Token>> {
        Ok(Some(self.token()?).filter(|token| !matches!(token, Token::Mark(mark) if *mark == end)))
    }

    fn next_element(&mut self, end: u8, expected: &str) -> Result<Option<Token>> {
        match self.token()? {
            Token::Mark(b',') => self.token().map(Some),
            Token::Mark(mark) if mark == end => Ok(None),
            other => Err(self.unexpected(expected, &other)),
        }
    }

    fn token(&mut self) -> Result<Token> {
        self.place += self.count(0, |byte| b" \t\r\n".contains(&byte));
        self.token_start = self.place;
        let rest = &self.text[self.place..];
        let (length, token) = match self.peek(0) {
            0 => (0, Token::End),
            b'"' => return self.string(),
            mark @ (b'{' | b'}' | b'[' | b']' | b':' | b',') => (1, Token::Mark(mark)),
            _ if rest.starts_with(b"true") => (4, Token::Scalar(LuaValue::Boolean(true))),
            _ if rest.starts_with(b"false") => (5, Token::Scalar(LuaValue::Boolean(false))),
            _ if rest.starts_with(b"null") => (4, Token::Scalar(LuaValue::NULL)),
            first => match self.number() {
                Some((length, number)) => (length, Token::Scalar(LuaValue::Number(number))),
                None if first == b'-' || first.is_ascii_digit() => (0, Token::Invalid("invalid number")),
                None if first == b'+' && self.settings.decodes_invalid_numbers => (0, Token::Invalid("invalid number")),
                None => (0, Token::Invalid("invalid token")),
            },
        };
        self.place += length;
        Ok(token)
    }

    /// Reads the longest number, like C's `strtod`. Returns its length and its value.
    fn number(&self) -> Option<(usize, f64)> {
        let sign = usize::from(matches!(self.peek(0), b'+' | b'-'));
        let (first, second) = (self.peek(sign), self.peek(sign + 1).to_ascii_lowercase());
        let is_irregular = self.peek(0) == b'+'
            || first.is_ascii_alphabetic()
            || first == b'0' && (second == b'x' || second.is_ascii_digit());
        if self.peek(0) == b'.' || is_irregular && !self.settings.decodes_invalid_numbers {
            return None;
        }
        let rest = &self.text[self.place..];
        if (first, second) == (b'0', b'x') && self.peek(sign + 2).is_ascii_hexdigit() {
            let end = sign + 2 + self.count(sign + 2, |byte| byte.is_ascii_hexdigit());
            let digits = rest[sign + 2..end].iter().filter_map(|&digit| char::from(digit).to_digit(16));
            let number = digits.fold(0.0, |number, digit| number * 16.0 + f64::from(digit));
            return Some((end, if rest[0] == b'-' { -number } else { number }));
        }
        let is_next = |word: &&str| {
            rest.get(sign..sign + word.len()).is_some_and(|next| next.eq_ignore_ascii_case(word.as_bytes()))
        };
        let word = ["infinity", "inf", "nan"].into_iter().find(is_next);
        let end = word.map_or_else(|| self.end_of_decimal(sign), |word| sign + word.len());
        Some((end, str::from_utf8(&rest[..end]).ok()?.parse().ok()?))
    }

    fn end_of_decimal(&self, start: usize) -> usize {
        let after_digits = |start| start + self.count(start, |byte| byte.is_ascii_digit());
        let mut end = after_digits(start);
        if self.peek(end) == b'.' {
            end = after_digits(end + 1);
        }
        let exponent = end + 1 + usize::from(matches!(self.peek(end + 1), b'+' | b'-'));
        let has_exponent = matches!(self.peek(end), b'e' | b'E') && self.peek(exponent).is_ascii_digit();
        if has_exponent { after_digits(exponent) } else { end }
    }

    fn string(&mut self) -> Result<Token> {
        self.place += 1;
        let mut string = Vec::new();
        let problem = loop {
            self.guard.check()?;
            let plain = self.count(0, |byte| byte != b'"' && byte != b'\\');
            string.extend_from_slice(&self.text[self.place..self.place + plain]);
            self.place += plain;
            let (length, character) = match (self.peek(0), self.peek(1)) {
                (0, _) => break "unexpected end of string",
                (b'"', _) => {
                    self.place += 1;
                    return Ok(Token::Scalar(LuaValue::String(self.lua.create_string(string)?)));
                }
                (_, byte @ (b'"' | b'\\' | b'/')) => (2, char::from(byte)),
                (_, b'b') => (2, '\x08'),
                (_, b't') => (2, '\t'),
                (_, b'n') => (2, '\n'),
                (_, b'f') => (2, '\x0c'),
                (_, b'r') => (2, '\r'),
                (_, b'u') => match self.unicode_escape() {
                    Some(character) => (6 * character.len_utf16(), character),
                    None => break "invalid unicode escape code",
                },
                _ => break "invalid escape code",
            };
            string.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            self.place += length;
        };
        self.token_start = self.place;
        Ok(Token::Invalid(problem))
    }

    /// Reads `\uXXXX`, or two of them for a surrogate pair.
    fn unicode_escape(&self) -> Option<char> {
        let unit = |offset| {
            let digits = self.text.get(self.place + offset..)?.strip_prefix(b"\\u")?.get(..4)?;
            let unit = digits.iter().try_fold(0, |unit, &digit| Some(unit * 16 + char::from(digit).to_digit(16)?))?;
            u16::try_from(unit).ok()
        };
        char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok()
    }

    /// The byte at `offset` from the current place. As in C, a zero ends the text.
    fn peek(&self, offset: usize) -> u8 {
        self.text.get(self.place + offset).copied().unwrap_or(0)
    }

    /// The number of consecutive bytes from `offset` on that pass `test`.
    fn count(&self, offset: usize, test: impl Fn(u8) -> bool) -> usize {
        let rest = self.text.get(self.place + offset..).unwrap_or_default();
        rest.iter().take_while(|&&byte| byte != 0 && test(byte)).count()
    }

    fn unexpected(&self, expected: &str, token: &Token) -> Error {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(LuaValue::String(_)) => "T_STRING",
            Token::Scalar(LuaValue::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(LuaValue::Number(_)) => "T_NUMBER",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(problem) => problem,
        };
        Error::runtime(format!("Expected {expected} but found {found} at character {}", self.token_start + 1))
    }
}
