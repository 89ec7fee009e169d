"""Collects the scripts `check_*.py`, and provides the fixtures for the modules `test_*.py`. `harness.py` lists the environment variables.

Each test gets new servers. A server that isn't installed is an error, and never a reason to skip a test.
"""

import contextlib
import signal
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import harness
import pytest
from harness import Postgres, Server
from mysql_servers import MariaDb
from script_items import SYSTEMS, ScriptFile, ScriptItem
from servers import Node

# Ends a test that hangs in a client's call. Scripts have no limit, because their options decide how long they run.
TEST_SECONDS = 900
LOG_LINES = 40


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--against", choices=[*SYSTEMS, "both"], default="mainstem", help="whose log the checks use")


def pytest_configure() -> None:
    # The harness raises SystemExit, after which pytest would continue with the next test.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_report_header() -> str:
    return f"MAINSTEM={harness.MAINSTEM} NODES={harness.NODES} KILLS={harness.KILLS} SEED={harness.SEED}"


def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> pytest.File | None:
    # With `pytest_collect_file`, pytest would also import a script that the command line names.
    return ScriptFile.from_parent(parent, path=module_path) if module_path.name.startswith("check_") else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    selected = []
    for item in items:
        if isinstance(item, ScriptItem):
            system = item.name
        else:
            system = "mainstem"
            item.add_marker(pytest.mark.timeout(TEST_SECONDS))
        if config.getoption("against") in (system, "both"):
            selected.append(item)
    if items and not selected:
        raise pytest.UsageError(f"none of these checks runs with --against={config.getoption('against')}")
    config.hook.pytest_deselected(items=[item for item in items if item not in selected])
    items[:] = selected


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the servers' logs to a failure, including the log of a server that didn't start."""
    report = yield
    for log in sorted(harness.DIR.glob("*.log")):
        if report.failed and hasattr(report.longrepr, "addsection"):
            report.longrepr.addsection(log.name, "\n".join(log.read_text(errors="replace").splitlines()[-LOG_LINES:]))
        if report.when == "teardown":
            log.unlink()
    return report


def _until_teardown(server: Server) -> Iterator[Server]:
    yield server
    server.kill()


@pytest.fixture
def node(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    """A `Node` that runs connectors, views and sinks. A test can pass a function that starts it, as an indirect parameter."""
    server = getattr(request, "param", Node)()
    # A command could otherwise fall back to a default port, and reach the developer's own node.
    addresses = {"BOOTSTRAP": server.bootstrap, "CONNECT_URL": server.url, "REGISTRY_URL": server.registry_url, "CONSOLE_URL": server.console_url}
    for name, address in addresses.items():
        monkeypatch.setenv(f"MAINSTEM_{name}", address)
    yield from _until_teardown(server)


@pytest.fixture
def postgres() -> Iterator[Server]:
    """A `Postgres` with logical replication."""
    yield from _until_teardown(Postgres())


@pytest.fixture
def mariadb() -> Iterator[Server]:
    """A `MariaDb` with a binlog of whole rows."""
    yield from _until_teardown(MariaDb())


@pytest.fixture
def eventually() -> Callable[..., None]:
    """`eventually(what, probe, expected)` waits until `probe()` returns `expected`. After a timeout, it shows the difference."""

    def wait_until_equal(what: str, probe: Callable[[], object], expected: object, seconds: int = 180) -> None:
        with contextlib.suppress(TimeoutError):
            harness.wait(what, lambda: probe() == expected, seconds, pause=0.2)
            return
        found = probe()
        assert found == expected, f"waited {seconds} s for {what}"

    return wait_until_equal
