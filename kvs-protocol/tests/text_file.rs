//! Decodes small text files as editors save them.

use kvs_protocol::text_file::decode;

#[test]
fn each_byte_order_mark_gives_the_same_text_also_in_joined_files() {
    let joined = "\u{feff}größe\r\n\u{feff}🔧\n";
    let little_endian = Vec::from_iter(joined.encode_utf16().flat_map(u16::to_le_bytes));
    let big_endian = Vec::from_iter(joined.encode_utf16().flat_map(u16::to_be_bytes));
    for file in [joined.as_bytes(), &little_endian, &big_endian] {
        assert_eq!(*decode(file), "größe\r\n🔧\n".as_bytes());
    }
}

#[test]
fn other_bytes_stay_as_they_are() {
    for file in [&b""[..], b"M\xfcller\n", b"\xff\xfeodd", b"\xff\xfe\x00\xd8"] {
        assert_eq!(*decode(file), file);
    }
    assert_eq!(*decode(b"\xef\xbb\xbfM\xfcller"), b"M\xfcller");
}
