"""An S3 server whose answers a test can change. Like a bucket with Object Lock, it takes no PUT without a checksum."""

import base64
import hashlib
import threading
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

from harness.nodes import ENVIRONMENT, HOST


def error(status, code, **fields):
    return status, f"<Error><Code>{code}</Code></Error>".encode(), fields


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def serve(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        status, body, fields = self.server.script(self) or self.carry_out()
        with suppress(OSError):
            if self.server.is_terse:
                self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                self.close_connection = True
            else:
                fields = {**fields, "Content-Length": len(body)}
            self.send_response(status)
            for name, value in fields.items():
                self.send_header(name.replace("_", "-"), value)
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = serve

    def carry_out(self):
        objects = self.server.objects
        key, _, query = self.path.removeprefix("/vault").removeprefix("/").partition("?")
        if self.command == "PUT":
            if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(self.body).digest()).decode():
                return error(400, "InvalidRequest")
            objects[key] = self.body
            return 200, b"", {"ETag": '"no MD5"'}
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b"", {}
        if query:
            return 200, self.listing(parse_qs(query)).encode(), {}
        if key not in objects:
            return error(404, "NoSuchKey")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        part = objects[key][first : last + 1]
        return 206, part, {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(objects[key])}"}

    def listing(self, query):
        after = query.get("continuation-token", [""])[0].removeprefix("+&=")
        objects = self.server.objects.copy()
        names = sorted(name for name in objects if name.startswith(query["prefix"][0]) and name > after)
        page = names[: self.server.page_size]
        items = "".join(f"<Contents><Key>{name}</Key><Size>{len(objects[name])}</Size></Contents>" for name in page)
        if page != names:
            # With characters that XML and URLs escape.
            items += f"<NextContinuationToken>+&amp;={page[-1]}</NextContinuationToken>"
        return f"<ListBucketResult><IsTruncated>{str(page != names).lower()}</IsTruncated>{items}</ListBucketResult>"

    def date_time_string(self, timestamp=None):
        return super().date_time_string(time.time() + self.server.skew)


@contextmanager
def scripted_s3(monkeypatch):
    """Its `script` gets each request, and returns a response, or None for the usual one."""
    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        server.objects = {}
        server.page_size = 1000
        # Seconds by which its clock is ahead.
        server.skew = 0
        server.socket.listen(64)
        server.script = lambda _: None
        # It sends `100 Continue` unasked, and ends each body by closing the connection.
        server.is_terse = False
        server.handle_error = lambda *_: None
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        monkeypatch.setitem(ENVIRONMENT, "AWS_ENDPOINT_URL_S3", f"http://{HOST}:{server.server_port}")
        for name, value in {"ACCESS_KEY_ID": "node", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": ""}.items():
            monkeypatch.setitem(ENVIRONMENT, f"AWS_{name}", value)
        try:
            yield server
        finally:
            server.shutdown()
