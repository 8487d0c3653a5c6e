"""The application on PostgreSQL."""

import library_system


class OnPostgresql(library_system.Orders):
    services = {"db": "postgresql", "worker": library_system.Worker}
    options = {"library": ("pgqueuer",), "bug": ("yes", "no")}
