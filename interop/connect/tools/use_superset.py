"""Superset, through its REST API: connect, browse, make datasets of views, and chart them."""

import os
from pathlib import Path
from typing import Any

from steps import URL, step

CONFIG = f"""
SECRET_KEY = "this key protects only a temporary store of a check"
SQLALCHEMY_DATABASE_URI = "sqlite:///{Path.cwd()}/superset.db?check_same_thread=false"
WTF_CSRF_ENABLED = TALISMAN_ENABLED = RATELIMIT_ENABLED = False
"""
GRAINS = ["PT5M", "PT1H", "P1D", "P1W", "P1M"]


def start() -> Any:
    """Returns a client that is logged in as an administrator."""
    Path("superset_config.py").write_text(CONFIG)
    os.environ["SUPERSET_CONFIG_PATH"] = str(Path("superset_config.py").resolve())
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        from superset import appbuilder, db, security_manager

        # `superset db upgrade` gives the same tables, but takes much longer.
        appbuilder.sm.user_model.metadata.create_all(db.engine)
        appbuilder.add_permissions(update_perms=True)
        security_manager.sync_role_definitions()
        security_manager.add_user("admin", "A", "B", "admin@example.com", security_manager.find_role("Admin"), "admin")
        db.session.commit()
    client = app.test_client()
    token = client.post("/api/v1/security/login", json={"username": "admin", "password": "admin", "provider": "db"}).json["access_token"]
    client.environ_base["HTTP_AUTHORIZATION"] = f"Bearer {token}"
    return client


def call(path: str, body: Any = None) -> Any:
    response = CLIENT.open(f"/api/v1/{path}", method="GET" if body is None else "POST", json=body)
    assert response.status_code < 300, f"{response.status_code} {response.text}"
    return response.json


def dataset(name: str, sql: str | None) -> Any:
    DATASETS[name] = call("dataset/", {"database": 1, "schema": "public", "table_name": name} | ({"sql": sql} if sql else {}))["id"]
    return [[it["column_name"], it["type_generic"], it["is_dttm"]] for it in call(f"dataset/{DATASETS[name]}")["result"]["columns"]]


def query(name: str, **options: Any) -> Any:
    result = call("chart/data", {"datasource": {"id": DATASETS[name], "type": "table"}, "queries": [options], "force": True})["result"][0]
    assert result["data"], "the chart is empty"
    return {"names": result["colnames"], "types": result["coltypes"], "rows": sorted(result["data"], key=repr)}


def chart(name: str, grain: str, series: int = 0) -> Any:
    axis = {"columnType": "BASE_AXIS", "expressionType": "SQL", "label": "at", "sqlExpression": "at", "timeGrain": grain}
    total = {"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": "amount"}, "label": "total"}
    filters = [{"col": "at", "op": "TEMPORAL_RANGE", "val": "2024-02-21 : 2024-04-03"}, {"col": "city", "op": "NOT IN", "val": ["Lyon"]}]
    top = {"series_columns": ["city"], "series_limit": series, "series_limit_metric": total} if series else {}
    return query(name, columns=[axis, "city"], metrics=[total, "count"], filters=filters, orderby=[[total, False]], row_limit=1000, **top)


def table_metadata(name: str) -> Any:
    found = call(f"database/1/table_metadata/?name={name}&schema=public")
    return [[it["name"], it["type"]] for it in found["columns"]], found["primaryKey"].get("column_names"), found["foreignKeys"]


def sql_lab(sql: str) -> Any:
    return call("sqllab/execute/", {"database_id": 1, "schema": "public", "sql": sql, "runAsync": False, "queryLimit": 100})["data"]


CLIENT = start()
DATASETS: dict[str, int] = {}
CONNECTION = {"database_name": "mainstem", "sqlalchemy_uri": URL}
step("test the connection", call, "database/test_connection/", CONNECTION)
step("connect", lambda: call("database/", CONNECTION)["id"])
step("list catalogs", lambda: "mainstem" in call("database/1/catalogs/")["result"])
step("list schemas", lambda: sorted(call("database/1/schemas/")["result"]))
step("list tables", lambda: sorted([it["value"], it["type"]] for it in call("database/1/tables/?q=(schema_name:public)")["result"]))
step("describe a table", table_metadata, "events")
step("SQL Lab", sql_lab, "SELECT city, count(*), max(at) FROM events GROUP BY 1 ORDER BY 1")
for table, text in [("sales", None), ("paid", None), ("events", None), ("virtual", "SELECT at, city, amount FROM events")]:
    step(f"make a dataset of {table}", dataset, table, text)
    for each in GRAINS:
        step(f"chart {table} by {each}", chart, table, each)
step("chart the two largest series", chart, "sales", "PT5M", 2)
step("list the values of a filter", lambda: sorted(call(f"datasource/table/{DATASETS['sales']}/column/city/values/")["result"]))
step("show raw rows", lambda: query("events", columns=["id", "at", "city", "amount", "x", "n", "ok", "day"], orderby=[["id", True]], row_limit=9))
