"""The addresses of ``reprise serve``.

    /                       the list, with a search
    /causes/PLAN            the causes of a plan, as its newest night has them
    /folder/PATH            the files and pictures of a run, check or nightly run
    /files/PATH             one file as it is, or the files of a folder
    /zip/PATH               a folder as a zip archive
    /picture/PATH/NAME      a plot of a run, drawn if it is not there
    /compare?run=A&run=B    two runs side by side

Only names of this machine are answered, so that a page from elsewhere cannot read the store through
the browser. Other users of this machine get nothing. Nothing is written to the store.
"""

import socket
import tempfile
import threading
from pathlib import Path
from typing import Final
from urllib.parse import quote

from flask import Flask, Response, abort, request, send_file
from werkzeug import serving

from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.store import Store
from reprise.reports.index_page import IndexRow, StoreIndex
from reprise.reports.page import ASSETS, render_template
from reprise.reports.results.run_data import Result
from reprise.reports.site.causes import NightCauses, newest_causes
from reprise.reports.site.comparison import compare
from reprise.reports.site.folder_view import inside, load_inside, pack, stored_files
from reprise.reports.site.search import choices, matching
from reprise.reports.site.visitors import is_welcome
from reprise.reports.wording import start_phrase

ROWS_MAX: Final = 200
"""Number of runs on a page."""

HOSTS: Final = ["127.0.0.1", "localhost"]
PICTURES: Final = ("latency-raw.png", "latency-quantiles.png", "rate.png")
SITE_POLICY: Final = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; form-action 'self'; "
    "base-uri 'none'; frame-ancestors 'none'"
)
REPORT_POLICY: Final = (
    "sandbox allow-scripts allow-top-navigation-by-user-activation; default-src 'none'; "
    "script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src 'self' data:"
)
"""Reports draw with scripts of their own; the sandbox keeps these from every other page."""
_NAME: Final = b'<span class="name">Reprise</span>'
_LINK_TO_LIST: Final = b'<a href="/">All runs</a>'
"""A stored page gets it beside the name in its header."""
_TEXT: Final = frozenset({".toml", ".json", ".jsonl", ".txt", ".log", ".edn", ".py", ".xml", ""})


def make_app(root: Path) -> Flask:
    """Return the site over the store in `root`."""
    app = Flask("reprise", static_folder=None, template_folder=str(ASSETS))
    app.config["TRUSTED_HOSTS"] = HOSTS
    site = _Site(root)
    app.add_url_rule("/", view_func=site.show_list)
    app.add_url_rule("/causes/<plan>", view_func=site.show_causes)
    app.add_url_rule("/folder/<path:path>", view_func=site.show_folder)
    app.add_url_rule("/files/<path:path>", view_func=site.send_stored)
    app.add_url_rule("/zip/<path:path>", view_func=site.send_zip)
    app.add_url_rule("/picture/<path:path>/<name>", view_func=site.send_picture)
    app.add_url_rule("/compare", view_func=site.show_comparison)
    app.register_error_handler(404, _not_found_page)
    app.register_error_handler(HarnessError, _unreadable_page)
    app.after_request(_protect)
    return app


class _Site:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._store = Store(root)
        self._index = StoreIndex(self._store)
        self._index.rows()  # read now, so that the first page is as quick as later ones
        self._drawing = threading.Lock()

    def show_list(self) -> str:
        """Show the list, with the filters of the query."""
        rows, wanted = self._index.rows(), request.args.to_dict()
        plans = [] if wanted else sorted({row.name for row in rows if row.kind == "night"})
        nights = [night for plan in plans if (night := newest_causes(self._root, plan))]
        return _list_page(rows, wanted, self._store.root.name, nights)

    def show_causes(self, plan: str) -> str:
        """Show the causes of a plan."""
        night = newest_causes(self._root, plan)
        if night is None:
            abort(404)
        return render_template(
            "site_causes.html",
            night=night,
            link=lambda name: quote(f"/files/{night.path}/runs/{name}"),
        )

    def show_folder(self, path: str) -> str:
        """Show a run, check or nightly run."""
        folder = self._existing(path)
        row = next((row for row in self._index.rows_of_folders() if row.path == path), None)
        if row is None:
            abort(404)
        files = stored_files(self._root, folder)
        pictures = PICTURES if any(file.name == "history.jsonl" for file in files) else ()
        return render_template(
            "site_folder.html", row=row, path=path, files=files, pictures=pictures
        )

    def send_stored(self, path: str) -> Response | str:
        """Send one file, or list those of a folder; whatever is no page or picture is text."""
        file = self._existing(path)
        if file.is_dir() and file.relative_to(self._root.resolve()).parts[2:]:  # it is in a run
            files = stored_files(self._root, file)
            return render_template("site_files.html", path=path.rstrip("/"), files=files)
        if not file.is_file():
            abort(404)
        if file.suffix == ".html":
            page = file.read_bytes().replace(_NAME, _NAME + _LINK_TO_LIST, 1)
            response = Response(page, mimetype="text/html")
        else:
            kind = "text/plain; charset=utf-8" if file.suffix in _TEXT else None
            response = send_file(file, mimetype=kind, conditional=True)
        response.headers["Content-Security-Policy"] = REPORT_POLICY
        return response

    def send_zip(self, path: str) -> Response:
        """Send a folder as an archive."""
        folder = self._existing(path)
        if not folder.is_dir() or folder == self._root.resolve():
            abort(404)
        name = f"{folder.parent.name}-{folder.name}.zip"
        archive = pack(self._root, folder)
        return send_file(archive, "application/zip", as_attachment=True, download_name=name)

    def send_picture(self, path: str, name: str) -> Response:
        """Send a plot of a run; draw it if the run has none."""
        folder = self._existing(path)
        if name not in PICTURES:
            abort(404)
        if (folder / name).is_file():
            return send_file(self._existing(f"{path}/{name}"))
        with self._drawing, tempfile.TemporaryDirectory() as temporary:
            return _drawn(load_inside(self._root, folder), name, Path(temporary))

    def show_comparison(self) -> str | tuple[str, int]:
        """Show the two runs that the query names."""
        names = request.args.getlist("run")
        if len(names) != 2:
            return render_template("site_message.html", message="Choose two runs to compare."), 400
        left, right = (load_inside(self._root, self._existing(name)) for name in names)
        return render_template("site_compare.html", names=names, found=compare(left, right))

    def _existing(self, path: str) -> Path:
        found = inside(self._root, path)
        if found is None:
            abort(404)
        return found


def _not_found_page(_: Exception) -> tuple[str, int]:
    return render_template("site_message.html", message="There is no such page in this store."), 404


def _unreadable_page(error: Exception) -> tuple[str, int]:
    return render_template("site_message.html", message=str(error)), 422


def _protect(response: Response) -> Response:
    """Let pages load nothing from elsewhere, and browsers guess no types."""
    response.headers.setdefault("Content-Security-Policy", SITE_POLICY)
    response.headers["X-Content-Type-Options"] = "nosniff"
    response.headers["Referrer-Policy"] = "no-referrer"
    return response


def _drawn(run: Result, name: str, temporary: Path) -> Response:
    """Draw the pictures of a run outside the store and return one."""
    from reprise.reports.results.plots import write_plots  # noqa: PLC0415 - takes seconds to import

    write_plots(run, temporary)
    if not (temporary / name).exists():
        abort(404)
    return Response((temporary / name).read_bytes(), mimetype="image/png")


def _list_page(
    rows: list[IndexRow], wanted: dict[str, str], title: str, nights: list[NightCauses]
) -> str:
    found = matching(rows, wanted)
    number = wanted.get("page", "1")
    page = max(1, int(number)) if number.isascii() and number.isdigit() and len(number) < 7 else 1
    first = (page - 1) * ROWS_MAX
    return render_template(
        "site_list.html",
        title=title,
        nights=nights,
        rows=found[first : first + ROWS_MAX],
        choose=True,
        start=start_phrase,
        total=len(rows),
        found=len(found),
        first=first,
        page=page,
        last_page=-(-len(found) // ROWS_MAX) or 1,
        wanted=wanted,
        choices=choices(rows),
    )


class _QuietHandler(serving.WSGIRequestHandler):
    """Answers the requests of this user, without a line for each."""

    def run_wsgi(self) -> None:
        """Answer a request, or refuse it."""
        if is_welcome(self.client_address, self.connection.getsockname()):
            super().run_wsgi()
        else:
            self.send_error(403, explain="Another user runs this server; start your own")

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Do nothing."""


def make_server(root: Path, host: str, port: int) -> serving.BaseWSGIServer:
    """Return a server that listens on `host` and `port`. Raise UserMistake if the port is
    in use.
    """
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listener.bind((host, port))
        listener.listen()
    except OSError as error:
        listener.close()
        raise UserMistake(f"cannot serve at port {port}: {error.strerror}; choose --port") from None
    with listener:
        # The server duplicates the descriptor.
        return serving.make_server(
            host,
            listener.getsockname()[1],
            make_app(root),
            threaded=True,
            request_handler=_QuietHandler,
            fd=listener.fileno(),
        )
