-- Scripts of our own with the effects of the libraries' scripts, for the comparison with Redis. Redis runs this first
-- paragraph, followed by one of the others. The comments of a paragraph name the library scripts that it stands for,
-- with their SHA-1, by which the server runs them.
local call, key = redis.call, KEYS[1]
local function holds(each) return call("get", each) == ARGV[1] end
local function missing(each) return call("exists", each) == 0 end
local function lock(each) return call("psetex", each, ARGV[2], ARGV[1]) end
local function count(test) local sum = 0 for at = 1, #KEYS do sum = sum + (test(KEYS[at]) and 1 or 0) end return sum end
local function drop_persistent() if call("pttl", key) == -1 then call("del", key) end end
local function hit(window, restarts)
  local sum = call("incr", key)
  if restarts or call("pttl", key) == -1 then call("pexpire", key, window) end
  return {sum, call("pttl", key)}
end

-- redis-py-release c3f8721cbb97f72bc19e972846bd7aaf91901658
-- redlock-py-release 4e92fdc63815b3a0a2dd1c1df3694de73607c88d
-- python-redlock-release fc03c85cef965af38f17fef05d68cc66c7d85c96
-- node-redlock-unlock-3.1.2 cf0e94b2e9ffc7e04395cf88f7583fc309985910
-- redsync-delete-4.11.0 00583931c4e4d483f6233879c133c71ed5393f9d
-- pottery-release a4aada0b36710970eedaaaeec4a6b7d8c78c4f80
-- phpredis-session-unlock b70c2384248f88e6b75b9f89241a180f856ad852
-- snippet-release-single e9f69f2beb755be68b5e456ee2ce9aadfbc4ebf4
-- snippet-release-short 08782137c8358e2fede877aa6fa70109ca306cec
return holds(key) and call("del", key) or 0

-- redsync-delete-4.12.1 e950836ed1e694540c503ef9972b8de518044d3b
return holds(key) and call("del", key) or call("exists", key) - 1

-- node-redlock-unlock-4.2.0 0f0f23b9048b36752b5be114f357ba083449f908
-- node-redlock-unlock-5.0.0-beta.1 e4612211c9f8f51c257e26e056b0a654b3187242
return count(function(each) return holds(each) and call("del", each) end)

-- redis-py-reacquire 1cac51482acf5858da00f6d685d68f886cd6b6b2
-- node-redlock-extend-3.1.2 a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf
-- redsync-touch d75bb8b5bd13532ddedd17762e772346e39b321e
-- pottery-extend ba015a80261b616e7a62d35df0b8e3edbe6c9414
-- snippet-extend-short 9352e91107b43434874173104edc9681ed08d5ed
return holds(key) and call("pexpire", key, ARGV[2]) or 0

-- redis-py-extend a4e8783852e6b949f9ef3a97212805108459a890
local left = call("pttl", key) return holds(key) and left >= 0 and call("pexpire", key, ARGV[2] + (ARGV[3] == "0" and left or 0)) or 0

-- spring-integration-unlink f0f9038aa2b6d6c3436c72d147573ea2a58f0ef2
-- spring-integration-delete 356d97191f2b63031781ccc0e8e82f02e1995a90
return holds(key) and call("del", key)

-- spring-integration-renew 879e0f7b8d83c3266d4e996627438c05dbda0b89
return holds(key) and call("pexpire", key, ARGV[2])

-- spring-integration-obtain-6.5.1 175897a4e379e99e79a54937be09226f76cdcfe5
return (holds(key) or missing(key)) and lock(key) and 1

-- node-redlock-lock-3.1.2 862f31bf38e9b63ce28d6e9e5143551bb34ef981
return missing(key) and lock(key)

-- node-redlock-lock-4.2.0 e5a322e2634ef59a516e8ea150cb085afafee684
-- node-redlock-lock-5.0.0-beta.1 96da70f7716f27d278a5218544df37fd8b0a5e4c
return count(missing) == #KEYS and count(lock) or 0

-- node-redlock-extend-4.2.0 ce46f80993d5dac20dd066eb301a4e37994bdbed
-- node-redlock-extend-5.0.0-beta.1 aed6f382e410db8ba7926d4e5e9aab410bf2a78a
return count(holds) == #KEYS and count(lock) or 0

-- limits-incr-expire 628bd136a573a06b346879695681af12ccef300f
if missing(key) then call("setex", key, ARGV[1], 0) end return call("incrby", key, ARGV[2])

-- rate-limit-redis-increment-3.0.0 3f424a504987d231baa2e19159bb5def8ad32f87
return hit(ARGV[2], ARGV[1] == "1")

-- rate-limit-redis-increment-4.2.3 81dbecea94d2d10514719b20ed51faf711529d9d
drop_persistent() return hit(ARGV[2], ARGV[1] == "1")

-- rate-limit-redis-increment-6.0.1 895b92e1712734e1b464999be23953485475357b
drop_persistent() return hit(ARGV[1], false)

-- rate-limit-redis-get 6aeb97ed6086dcdeafdc6fda3999a0d0e38ec96a
return {call("get", key), call("pttl", key)}

-- limits-clear-keys f2994557f1daca13bfef97c2a31ca4b174e031ca
local found = call("keys", key) return #found > 0 and call("del", unpack(found)) or 0

-- django-redis-incr-ignore-key-check 4d15273b16b10c15e1d9202cbe93c959ab7d250b
return call("incrby", key, ARGV[1])

-- django-redis-incr f4a7da3e5d8ea3b46642af08427151cae0190400
return not missing(key) and call("incrby", key, ARGV[1])
