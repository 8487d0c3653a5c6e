"""The web server: ``POST /orders/N`` queues an order, ``GET /invoices`` lists those billed."""

import json
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import connections

QUEUE = connections.queue()


def invoices():
    with closing(connections.database()) as database, database.cursor() as cursor:
        cursor.execute("select order_id from invoices")
        return [order for (order,) in cursor]


class Shop(BaseHTTPRequestHandler):
    def do_POST(self):
        self.answer(lambda: QUEUE.rpush("orders", int(self.path.removeprefix("/orders/"))))

    def do_GET(self):
        self.answer(invoices)

    def answer(self, work):
        try:
            status, result = 200, work()
        except connections.ERRORS as error:
            status, result = 503, str(error)
        body = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("", 8000), Shop).serve_forever()
