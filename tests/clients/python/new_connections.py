"""Opens a new connection for each write, until standard input ends. Fails at the first error, without a retry.

Arguments: the address of the Service, and the name in its certificate. The environment has TOKEN, and CA for TLS.
"""

import os
import select
import socket
import ssl
import sys

address, name = sys.argv[1:]
context = ssl.create_default_context(cadata=os.environ["CA"]) if os.environ["CA"] else None
request = f"AUTH {os.environ['TOKEN']}\r\nINCR connections\r\n".encode()
count = 0
while not select.select([sys.stdin], [], [], 0.05)[0]:
    plain = socket.create_connection((address, 4000), timeout=20)
    with context.wrap_socket(plain, server_hostname=name) if context else plain as link, link.makefile() as replies:
        link.sendall(request)
        lines = [replies.readline(), replies.readline()]
        assert lines[1].startswith(":"), lines
    count += 1
print(count, file=sys.stderr)
