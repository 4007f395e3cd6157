//! Checks the codecs of scripts with any input, for the fuzz targets in `tests/fuzz` and for a unit test. A codec may
//! refuse its input with a message. A value that it decodes must survive a round trip.

use std::sync::LazyLock;
use std::time::Duration;

use super::Scripts;
use crate::value::Value;

/// Lua functions for all checks. `same` ignores tables below the depth that cmsgpack packs.
const HELPERS: &str = "
    local function same(left, right, depth)
      if type(left) ~= 'table' then return left == right or left ~= left and right ~= right end
      if depth == 16 then return true end
      for key, value in pairs(left) do
        if type(key) ~= 'table' and not same(value, right[key], depth + 1) then return false end
      end
      return true
    end
    local function accepted(succeeded, ...)
      assert(succeeded or type((...)) == 'string')
      return succeeded, ...
    end
";

/// Checks `cjson`, and returns whether the input is valid.
pub fn check_cjson(input: &[u8]) -> bool {
    // The first round trip rounds numbers to 14 digits.
    let code = "
        local valid, value = accepted(pcall(cjson.decode, ARGV[1]))
        if not valid then return false end
        cjson.encode_invalid_numbers(true)
        local rounded = cjson.decode(cjson.encode(value))
        assert(type(rounded) == type(value) and same(rounded, cjson.decode(cjson.encode(rounded)), 0))
        assert(cjson.decode(cjson.encode(ARGV[1])) == ARGV[1])
        return true";
    check(code, &[input])
}

/// Checks `cmsgpack`, and returns whether the input is valid. The decoded values also become arguments of commands.
pub fn check_cmsgpack(input: &[u8]) -> bool {
    let code = "
        local valid, value = accepted(pcall(cmsgpack.unpack, ARGV[1]))
        if not valid then return false end
        local words = type(value) == 'table' and value or {value}
        for version = 2, 3 do
          redis.setresp(version)
          local reply = coroutine.wrap(redis.pcall)(ARGV[1], unpack(words, 1, math.min(#words, 100)))
          assert(reply.err or reply[1] == ARGV[1] and #reply == math.min(#words, 100) + 1)
          accepted(pcall(redis.call, value, unpack(reply)))
        end
        redis.setresp(2)
        local unpacked, again = accepted(pcall(cmsgpack.unpack, cmsgpack.pack(value)))
        -- A table that is a key becomes nil if it is too deep.
        assert(unpacked and same(value, again, 0) or again == 'table index is nil')
        return true";
    check(code, &[input])
}

/// Checks `struct`, and returns whether the input is valid. The first line is the format, and the rest is the data.
pub fn check_struct(input: &[u8]) -> bool {
    let code = "
        local format, data = ARGV[1], ARGV[2] or ''
        local is_fixed, size = accepted(pcall(struct.size, format))
        accepted(pcall(struct.pack, format, #data, data, -1.5, data))
        local results = {accepted(pcall(struct.unpack, format, data))}
        if not table.remove(results, 1) then return false end
        local position = table.remove(results)
        assert(position <= #data + 1)
        if is_fixed then
          local packed = struct.pack(format, unpack(results))
          assert(position == size + 1 and #packed == size and same(results, {struct.unpack(format, packed)}, 0))
        end
        return true";
    check(code, &input.splitn(2, |&byte| byte == b'\n').collect::<Vec<_>>())
}

fn check(code: &str, args: &[&[u8]]) -> bool {
    static SCRIPTS: LazyLock<Scripts> = LazyLock::new(|| Scripts::with_time_limit(Duration::from_secs(100)));
    let script = SCRIPTS.load([HELPERS, code].concat().as_bytes()).expect("the check compiles");
    match SCRIPTS.run(&script, &[], args, &mut |words| Value::strings(words.iter().copied())) {
        Ok(Value::Integer(1)) => true,
        Ok(Value::Nil) => false,
        other => {
            panic!("{other:?} for {:?}", args.iter().map(|arg| arg.escape_ascii().to_string()).collect::<Vec<_>>())
        }
    }
}
