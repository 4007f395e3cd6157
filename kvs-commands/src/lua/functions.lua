-- Follows the code of a library, which is the body of `library(redis, server)`. Each run registers the functions anew,
-- so that none keeps state. The last argument names the function to call; without arguments, the result describes all.
local wanted, found = table.remove(ARGV), nil
local FLAGS = not wanted and {
  ["no-writes"] = true, ["allow-oom"] = true, ["allow-stale"] = true, ["no-cluster"] = true,
  ["allow-cross-slot-keys"] = true,
}
local descriptions, is_taken = {}, {}

local function refuse(message) error({ err = "ERR Error registering functions: " .. message }) end

local function register(name, callback)
  local flags, description = {}, false
  if type(name) == "table" and callback == nil then
    name, callback, flags, description = name.function_name, name.callback, name.flags or {}, name.description or false
  end
  if type(name) ~= "string" or not name:match("^[%w_]+$") then
    refuse("Function names can only contain letters, numbers, or underscores(_) and must be at least one character long")
  end
  if type(callback) ~= "function" then refuse("callback argument given to redis.register_function must be a function") end
  if description and type(description) ~= "string" then refuse("the description must be a string") end
  if type(flags) ~= "table" then refuse("the flags must be a table") end
  if is_taken[name:lower()] then refuse("Function already exists in the library") end
  local described = { name, description }
  for _, flag in ipairs(flags) do
    if not FLAGS[flag] then refuse("unknown flag given") end
    table.insert(described, flag)
  end
  table.insert(descriptions, described)
  is_taken[name:lower()] = true
end

-- A call repeats no check, because the library has passed them when it was loaded.
local function pick(name, callback)
  if callback == nil then name, callback = name.function_name, name.callback end
  if name == wanted then found = found or callback end
end

-- A library can't run commands while it registers its functions.
local facade = {
  register_function = wanted and pick or register,
  log = redis.log, LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REDIS_VERSION = redis.REDIS_VERSION, REDIS_VERSION_NUM = redis.REDIS_VERSION_NUM,
}
library(facade, facade)
if not wanted then return descriptions end
facade.register_function = nil
setmetatable(facade, { __index = redis })
return found(KEYS, ARGV)
