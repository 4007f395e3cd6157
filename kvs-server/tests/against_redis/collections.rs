//! The forms of the random commands for hashes, lists, sets, sorted sets and streams. `generator.rs` explains their
//! notation and fills them.
//!
//! Invariants: a key's name begins with its usual type. All scores in `zset:lex` are equal, because ranges of members
//! are undefined otherwise. The keys that end in `:n` hold small numbers, which SORT can sort and look up. A blocking
//! command waits for 1 ms.

/// The number of different elements. Together they fill about a hundred pages.
pub(super) const ELEMENTS: u64 = 1_000;

pub(super) const FORMS: &[&str] = &[
    "HSET|HMSET hash element_element*",
    "HSETNX hash element element|integer",
    "HINCRBY hash element|counter integer",
    "HINCRBYFLOAT hash fraction 0.5|-0.25|3|1e2|nan|1x",
    "HDEL|HMGET hash element*",
    "HGET|HEXISTS|HSTRLEN hash element",
    "HLEN|HGETALL|HKEYS|HVALS hash",
    "HRANDFIELD hash [sample|sample_WITHVALUES]",
    "HSCAN hash 0 COUNT 10000 [MATCH_match]",
    "LPUSH|RPUSH|LPUSHX|RPUSHX list element*",
    "LINSERT list BEFORE|AFTER element element",
    "LSET list rank element",
    "LREM list 0|1|2|-1|-2|1.0 element",
    "LTRIM list 0|1|2|-400|index -1|-2|900|index",
    "LRANGE list rank rank",
    "LINDEX list rank",
    "LLEN list",
    "LPOS list element [RANK_picks] [COUNT_count] [MAXLEN_count]",
    "LPOP|RPOP list [count]",
    "BLPOP|BRPOP list* timeout",
    "LMOVE list list side side",
    "BLMOVE list list side side timeout",
    "RPOPLPUSH list list",
    "BRPOPLPUSH list list timeout",
    "LMPOP|BLMPOP_timeout 1_list|2_list_list|2_list|0_list side [COUNT_count]",
    "SADD|SADD|SREM|SMISMEMBER set element*",
    "SISMEMBER set element",
    "SMOVE set set element",
    "SCARD|SMEMBERS set",
    "SRANDMEMBER set [sample]",
    "SPOP set 0|0|0|-1|-1|10000",
    "SSCAN set 0 COUNT 10000 [MATCH_match]",
    "SINTER|SUNION|SDIFF set*",
    "SINTERSTORE|SUNIONSTORE|SDIFFSTORE set set*",
    "SINTERCARD 1_set|2_set_set|2_set|0_set [LIMIT_count]",
    "ZADD zset score_element*",
    "ZADD zset [NX|XX] [GT|LT] [CH] [INCR] score element [score_element]",
    "ZADD zset:lex 0_element*",
    "ZINCRBY zset score element",
    "ZREM|ZMSCORE zset element*",
    "ZSCORE|ZRANK|ZREVRANK zset element",
    "ZCARD zset",
    "ZRANDMEMBER zset [sample|sample_WITHSCORES]",
    "ZSCAN zset 0 COUNT 10000 [MATCH_match]",
    "ZPOPMIN|ZPOPMAX zset [count]",
    "BZPOPMIN|BZPOPMAX zset* timeout",
    "ZMPOP|BZMPOP_timeout 1_zset|2_zset_zset|2_zset|0_zset MIN|MAX [COUNT_count]",
    "ZRANGE|ZRANGESTORE_zset|ZREVRANGE zset rank rank [REV] [WITHSCORES]",
    "ZRANGE|ZRANGESTORE_zset zset scores scores BYSCORE [REV] [LIMIT_picks_picks] [WITHSCORES]",
    "ZRANGE|ZRANGESTORE_zset zset:lex members members BYLEX [REV] [LIMIT_picks_picks]",
    "ZRANGEBYSCORE|ZREVRANGEBYSCORE zset scores scores [WITHSCORES] [LIMIT_picks_picks]",
    "ZRANGEBYLEX|ZREVRANGEBYLEX zset:lex members members [LIMIT_picks_picks]",
    "ZCOUNT|ZCOUNT|ZREMRANGEBYSCORE zset scores scores",
    "ZLEXCOUNT|ZLEXCOUNT|ZREMRANGEBYLEX zset:lex members members",
    "ZREMRANGEBYRANK zset 0_2|5_9|-3_-1|rank_rank",
    "ZUNION|ZINTER sources [WEIGHTS_score_score] [AGGREGATE_aggregate] [WITHSCORES]",
    "ZUNIONSTORE|ZINTERSTORE zset sources [WEIGHTS_score_score] [AGGREGATE_aggregate]",
    "ZDIFF|ZDIFFSTORE_zset sources [WITHSCORES]",
    "ZINTERCARD sources [LIMIT_count]",
    "XADD stream [NOMKSTREAM] [trim] next|next|id element_element*",
    "XTRIM stream trim",
    "XDEL stream id*",
    "XSETID stream next",
    "XLEN stream",
    "XRANGE|XREVRANGE stream ids ids [COUNT_count]",
    "XREAD [COUNT_count] [BLOCK_1|BLOCK_-1] STREAMS stream_id|stream_$|stream_stream_id_id|stream",
    "RPUSH_list:n|SADD_set:n|ZADD_zset:n_score digit",
    "SET_w1|SET_w2|SET_w3|HSET_h1_f|HSET_h2_f digit|score",
    "SORT|SORT_RO list:n|set:n|zset:n [BY_weights] [LIMIT_picks_picks] [GET_weights|GET_#] [ASC|DESC] [STORE_list]",
    "SORT list:n|zset:n BY nosort [DESC] [LIMIT_picks_picks]",
    "SORT any [ALPHA] [DESC] LIMIT picks picks [STORE_list]",
    "RENAME|RENAMENX|COPY pair",
    "COPY pair [DB_valid] REPLACE",
    "MOVE any valid",
    "TYPE|EXISTS|PERSIST|GET|STRLEN|MGET|INCR any",
    "EXPIRE any seconds [condition]",
    "DEL_any|UNLINK_any|SET_any_value|SET_any_value_GET|SETNX_any_value|GETDEL_any|APPEND_any_value|PEXPIREAT_any_1",
];

/// Commands that add many elements.
pub(super) const GROWING: &[&str] = &[
    "HSET hash run_run",
    "LPUSH|RPUSH list run",
    "SADD set run",
    "ZADD zset scored",
    "ZADD zset:lex unscored",
    "EVAL append 1 stream later run",
];

/// Commands that remove many elements.
pub(super) const SHRINKING: &[&str] = &[
    "HDEL hash run*",
    "SREM set run*",
    "ZREM zset|zset:lex run*",
    "LPOP|RPOP list 40|150",
    "LTRIM list 60 -60",
    "ZREMRANGEBYRANK zset|zset:lex 0_80|3_-40|-80_-1",
    "XTRIM stream MAXLEN 2|50|200",
];

/// Scripts for the commands whose replies differ by chance or by the order of elements.
pub(super) const CHECKS: &[&str] = &[
    "EVAL scan 1 hash_HSCAN_2|set_SSCAN_1|zset_ZSCAN_2 30|70|200",
    "EVAL pick 1 hash_HRANDFIELD_HEXISTS|set_SRANDMEMBER_SISMEMBER|zset_ZRANDMEMBER_ZSCORE picks",
    "EVAL pop 1 set count",
];

/// Deletes the keys of another type than their name says, because most commands on them would fail.
pub(super) const REPAIR: &str =
    "EVAL repair 10 hash:1 hash:2 list:1 list:2 set:1 set:2 zset:1 zset:2 stream:1 stream:2";

/// The script that a name stands for.
pub(super) fn script(name: &str) -> Option<&'static str> {
    Some(match name {
        "append" => {
            "for at = 2, #ARGV do redis.call('XADD', KEYS[1], ARGV[1] .. '-' .. at, 'f', ARGV[at]) end
             return redis.call('XLEN', KEYS[1])"
        }
        "scan" => {
            "local seen, cursor, count = {}, '0', 0
             repeat
                 local page = redis.call(ARGV[1], KEYS[1], cursor, 'COUNT', ARGV[3])
                 for at = 1, #page[2], ARGV[2] do seen[page[2][at]] = true end
                 cursor = page[1]
             until cursor == '0'
             for _ in pairs(seen) do count = count + 1 end
             return count"
        }
        "pick" => {
            "local picked, seen = redis.call(ARGV[1], KEYS[1], ARGV[3]), {}
             for _, name in ipairs(picked) do
                 local found = redis.call(ARGV[2], KEYS[1], name)
                 if not found or found == 0 or seen[name] then return name end
                 seen[name] = tonumber(ARGV[3]) > 0
             end
             return #picked"
        }
        "pop" => {
            "local popped = redis.call('SPOP', KEYS[1], ARGV[1])
             return {redis.call('SCARD', KEYS[1]), #popped > 0 and redis.call('SADD', KEYS[1], unpack(popped))}"
        }
        "repair" => {
            "for _, key in ipairs(KEYS) do
                 if redis.call('TYPE', key).ok ~= key:match('%a+') then redis.call('DEL', key) end
             end"
        }
        _ => return None,
    })
}

/// The form that a name stands for.
pub(super) fn form(name: &str, is_edge: bool, is_rare: bool) -> Option<&'static str> {
    Some(match name {
        "hash" | "list" | "set" | "zset" | "stream" if is_rare => "any",
        "hash" => "hash:1|hash:2",
        "list" => "list:1|list:2",
        "set" => "set:1|set:2",
        "zset" => "zset:1|zset:2",
        "stream" => "stream:1|stream:2",
        "any" => "hash|list|set|zset|stream|key",
        "pair" => "hash_hash|list_list|set_set|zset_zset|stream_stream",
        "sources" => "2_zset_zset|2_zset_zset|2_zset_set|2_set_zset|1_zset|3_zset_set_zset|3_zset|0_zset",
        "rank" => "index|index|70|300|-70|-300",
        "count" if is_edge => "0|-1|1.0|40",
        "count" => "1|2|3|7",
        "picks" => "count|count|-2|-30|200",
        "sample" if is_rare => "-9223372036854775808",
        "sample" => "picks",
        "timeout" if is_edge => "-1|key",
        "timeout" => "0.001",
        "side" => "LEFT|RIGHT|left",
        "score" if is_edge => "inf|-inf|+inf|0|-0|1e15|nan|1x|1e999",
        "score" => "digit|digit|-3|0.5|-1.25|2",
        "digit" => "0|1|2|3|7|10",
        "scores" => "score|score|-inf|+inf|(0|(1|(2|(7|(0.5|(-inf|(x|(",
        "members" => "-|+|bound|bound|bound|bound|key",
        "aggregate" => "SUM|MIN|MAX|key",
        "trim" if is_edge => "MAXLEN_-1|MAXLEN_~_10000|MAXLEN_5_LIMIT_1|MINID_~_0_LIMIT_5|MAXLEN_0|MAXLEN_9_MINID_1",
        "trim" => "MAXLEN_300|MAXLEN_=_100|MINID_id",
        "id" if is_edge => "0|0-0|0-1|1-2-3|-1|1-|18446744073709551616|key",
        "ids" => "-|+|id|id|id|after",
        _ => return None,
    })
}

/// The element with a number. Most are short, and some need a page of their own.
pub(super) fn element(number: u64) -> Vec<u8> {
    let padding = match number {
        0 => return Vec::new(),
        1 => return b"\xff\0\r\n\x80".to_vec(),
        2 => return b"7".to_vec(),
        _ if number % 200 == 5 => 3_000,
        _ if number % 50 == 6 => 600,
        _ if number.is_multiple_of(4) => 300,
        _ => number % 40,
    };
    format!("e{number}{}", ".".repeat(padding.try_into().unwrap())).into_bytes()
}
