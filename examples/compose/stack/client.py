"""How the workload ``jobs`` uses the shop. This runs on your machine, not in a container."""

import reprise


class Client(reprise.HttpClient):
    def submit(self, job):
        self.post(f"/orders/{job}")

    def effects(self):
        return self.get("/invoices")
