//! The forms of the random commands for consumer groups. `generator.rs` explains their notation and fills them.
//!
//! Invariant: no reply depends on timing, because an entry is idle for no time or for longer than the test runs.

pub(super) const FORMS: &[&str] = &[
    "XADD stream next element element",
    "EVAL append 1 stream later run",
    "XDEL stream id*",
    "XTRIM stream MAXLEN 300|40",
    "XGROUP CREATE stream group 0|$|id [MKSTREAM]",
    "XGROUP CREATE stream group 0 MKSTREAM",
    "XGROUP SETID stream group 0|$|id",
    "XGROUP DELCONSUMER stream group consumer",
    "XGROUP DESTROY stream seldom",
    "XREADGROUP GROUP group consumer [COUNT_count] [NOACK] [BLOCK_1] STREAMS stream_>|stream_stream_>_>",
    "XREADGROUP GROUP group consumer COUNT 3|50 STREAMS stream >",
    "XREADGROUP GROUP group consumer [COUNT_count] STREAMS stream 0|id|$",
    "XACK stream group known*",
    "XPENDING stream group",
    "XPENDING stream group [IDLE_idle] ids ids count|200 [consumer]",
    "XCLAIM stream group consumer idle known* [RETRYCOUNT_digit] [FORCE] [JUSTID] [LASTID_id]",
    "XAUTOCLAIM stream group consumer idle 0|-|id|after [COUNT_count] [JUSTID]",
    "EVAL groups 1 stream",
    "COPY_stream_stream_REPLACE|RENAME_stream_stream|XLEN_stream|XLEN_stream|EXISTS_stream",
    "XGROUP_CREATE_text_mail_0|XACK_text_mail_1|XPENDING_text_mail|SET_text_value",
];

/// Describes the groups of a stream and their pending entries, without times.
pub(super) const STATE: &str = "local state = {}
     for _, group in ipairs(redis.call('XINFO', 'GROUPS', KEYS[1])) do
         table.insert(state, {group[2], group[6], group[8]})
         for _, entry in ipairs(redis.call('XPENDING', KEYS[1], group[2], '-', '+', 100000)) do
             table.insert(state, {entry[1], entry[2], entry[4]})
         end
     end
     return state -- any wording";

/// The form that a name stands for.
pub(super) fn form(name: &str) -> Option<&'static str> {
    Some(match name {
        "group" => "mail|mail|mail|audit",
        "seldom" => "audit|missing|missing",
        "consumer" => "ann|bob|cyd",
        "idle" => "0|0|0|9000000",
        _ => return None,
    })
}
