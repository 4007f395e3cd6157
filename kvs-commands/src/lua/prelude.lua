-- Replaces Luau's globals by those of a script in Redis, and returns the function that runs a script. `native` holds
-- the libraries that are written in Rust.
--
-- Invariants: a script reaches only the names that are listed here, and every table among them is read-only. Each
-- function that catches an error passes it to `translate`, which ends the script if the error reports a limit.
local native = ...
local translate, refuse_search = native.internal.translate, native.internal.refuse_search

-- The originals stay available to this file.
local _G, error, next, rawget, tostring, type, pcall, xpcall = _G, error, next, rawget, tostring, type, pcall, xpcall
local format, sort, info, collectgarbage = string.format, table.sort, debug.info, collectgarbage
local create, resume = coroutine.create, coroutine.resume
local freeze, setmetatable, string_metatable = table.freeze, setmetatable, getmetatable("")

local function pick(library, names)
  local picked = {}
  for name in names:gmatch("%S+") do picked[name] = library[name] end
  return picked
end

local globals = pick(_G, [[assert error gcinfo getmetatable ipairs next pairs rawequal rawget rawset select
  setmetatable tonumber type]])
local string = pick(string, "byte char find format gmatch gsub len lower match rep reverse sub upper")
local table = pick(table, "concat getn insert maxn remove")
local coroutine = pick(coroutine, "create running status yield")
local math = pick(math, [[abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge ldexp log log10 max min
  modf pi pow rad sin sinh sqrt tan tanh]])
math.mod, math.random, math.randomseed = math.fmod, native.math.random, native.math.randomseed
native.cjson.null = native.null
globals._VERSION, globals.loadstring = "Lua 5.1", native.internal.loadstring

function globals.tostring(...)
  if type((...)) == "number" then return format("%.14g", ...) end
  return tostring(...)
end

-- Libraries find the limit of `unpack` by trying larger and larger tables. Luau's own limit is a million values.
local unpack, rawlen, tonumber = unpack, rawlen, tonumber
function globals.unpack(list, first, last)
  if type(list) == "table" and (tonumber(last) or rawlen(list)) - (tonumber(first) or 1) + 1 >= 8000 then
    error("too many results to unpack", 2)
  end
  return unpack(list, first, last)
end

-- The settings of the collector would outlast the script.
function globals.collectgarbage(option)
  if option == "count" then return collectgarbage("count") end
  if option == nil or option == "collect" then collectgarbage("collect") end
  return 0
end

-- Catching errors

local function caught(succeeded, ...)
  if succeeded then return true, ... end
  return false, translate((...))
end

-- As in Redis, `pcall` returns the text of an error reply.
local function caught_as_text(succeeded, ...)
  if succeeded then return true, ... end
  local thrown = translate((...))
  if type(thrown) == "table" and type(rawget(thrown, "err")) == "string" then return false, thrown.err end
  return false, thrown
end

local function handled(handler, succeeded, ...)
  if succeeded then return true, ... end
  local _, result = caught(pcall(handler, (...)))
  return false, result
end

local function rethrown(succeeded, ...)
  if not succeeded then error((...), 0) end
  return ...
end

function globals.pcall(...) return caught_as_text(pcall(...)) end
function globals.xpcall(body, handler) return handled(handler, caught(pcall(body))) end
function coroutine.resume(...) return caught(resume(...)) end
function coroutine.wrap(body)
  local thread = create(body)
  return function(...) return rethrown(caught(resume(thread, ...))) end
end

-- In a replacement, Lua 5.1 reads `%` before any other character than a digit as that character. Luau refuses it.
local gsub, find = string.gsub, string.find
local function unescape(character) return not find(character, "[%d%%]") and character end
function string.gsub(text, pattern, replacement, count)
  if type(replacement) == "string" then replacement = gsub(replacement, "%%(.)", unescape) end
  return gsub(text, pattern, replacement, count)
end

-- Built-in functions that could run for hours without an interrupt

-- One step of a search can compare each byte of the text with each byte of the pattern.
for _, name in next, { "find", "gmatch", "gsub", "match" } do
  local search = string[name]
  string[name] = function(text, pattern, ...)
    if type(text) == "string" and type(pattern) == "string" and #text * #pattern > 2 ^ 28 then refuse_search() end
    return search(text, pattern, ...)
  end
end
string.gfind = string.gmatch

local function ascending(left, right) return left < right end
function table.sort(list, less)
  sort(list, less and function(left, right) return less(left, right) end or ascending)
end

local function visitor(iterate)
  return function(list, visit)
    for key, value in iterate(list) do
      local result = visit(key, value)
      if result ~= nil then return result end
    end
  end
end
table.foreach, table.foreachi = visitor(pairs), visitor(ipairs)

-- The library `redis`

local redis = native.redis
redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING = 0, 1, 2, 3
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = "7.2.0", 0x070200
redis.call, redis.pcall = native.call, native.pcall

-- The globals

for name, library in next, {
  bit = native.bit, cjson = native.cjson, cmsgpack = native.cmsgpack, coroutine = coroutine, math = math,
  os = pick(os, "clock"), redis = redis, string = string, struct = native.struct, table = table,
} do
  globals[name] = freeze(library)
end
globals.server, globals._G = redis, _G
string_metatable.__index = string
freeze(string_metatable)

for name in next, _G do _G[name] = nil end
for name, value in next, globals do _G[name] = value end
freeze(setmetatable(_G, freeze({
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})))

-- Running a script

local line

-- Notes the line of the script that was running when the error occurred.
local function locate(thrown)
  if thrown == "not enough memory" then return thrown end
  for level = 2, 10 do
    local source, current = info(level, "sl")
    if source == "user_script" then
      line = current
      break
    end
  end
  return thrown
end

-- Returns whether the script succeeded, its result or its error, and the line of the error.
return function(script)
  line = 0
  local succeeded, result = xpcall(script, locate)
  return succeeded, result, line
end
