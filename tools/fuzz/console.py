"""The driver of the console's port."""

from contextlib import closing
from http.client import HTTPConnection, IncompleteRead

from fuzz.driver import Driver
from fuzz.grammar import Grammar
from harness.nodes import HOST


class ConsoleDriver(Driver):
    port = "console"

    def prepare(self) -> None:
        self.grammar = Grammar(self.draw, "console.txt")

    def converse(self, node: int) -> None:
        words = self.grammar.words("request")
        self.sending(words)
        method, path, *headers = map(bytes.decode, words)
        try:
            with closing(HTTPConnection(HOST, self.cluster.port(node, self.port))) as connection:
                connection.request(method, path, headers=dict(zip(headers[::2], headers[1::2], strict=True)))
                with connection.getresponse() as response:
                    response.read(1 if response.headers.get_content_type() == "text/event-stream" else None)
                    self.heard(str(response.status) if response.status >= 400 else None)
        except (ConnectionResetError, BrokenPipeError, IncompleteRead):
            self.heard("closed")
