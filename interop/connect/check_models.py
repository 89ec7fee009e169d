"""Embeddings and text from llama.cpp, vectors in pgvector and in the search sink, and the template `semantic-search`."""

import json

import requests
from harness import DIR, Cluster, Postgres, Worker, check, wait
from models import CHAT, EMBEDDINGS, KEY, Llama
from peers import LOOPBACK
from servers import conda
from targets import OpenSearch

cluster, embedder = Cluster(options=("--no-sql-jobs",)), Llama(EMBEDDINGS)
postgres = Postgres(initdb=conda(DIR / "pgvector", "postgresql=18", "pgvector=0.8") / "initdb")
worker = Worker(cluster, LOOPBACK | {"MAINSTEM_MODEL_KEY": KEY, "PGPASSWORD": postgres.PASSWORD})


def embed(text):
    return embedder.ask("/embeddings", {"input": [text]})["data"][0]["embedding"]


def sql(text):
    return [json.loads(line) for line in cluster.run("sql", "--json", "--quiet", "--wait", "-e", text).splitlines()]


def check_template():
    folder = DIR / "search"
    cluster.run("pipeline", "init", folder, "--template", "semantic-search")
    postgres.sql("CREATE DATABASE library")

    def library(text):
        return postgres.sql(text, "library")

    def nearest(text):
        return library(f"SELECT article_id FROM library.embeddings ORDER BY embedding <=> '{embed(text)}' LIMIT 1")[0][0]

    def is_equal():
        wanted = library("SELECT article_id, left(concat_ws('. ', title, body), 1000) FROM library.articles WHERE is_published ORDER BY 1")
        return worker.wait_for("library-vectors") and library("SELECT article_id, passage FROM library.embeddings ORDER BY 1") == wanted

    library((folder / "postgres/tables.sql").read_text())
    library("INSERT INTO library.articles VALUES (1, 'Bread', 'Knead the dough and bake it.'), (2, 'Engines', 'Change the oil of your car.')")
    variables = {"host": "127.0.0.1", "port": postgres.port, "models": embedder.url, "model": "minilm"}
    urls = ["--connect-url", worker.url, "--registry-url", worker.registry_url]
    cluster.run("pipeline", "apply", folder, *urls, *(f"--var={name}={value}" for name, value in variables.items()))
    wait("the first embeddings", is_equal)
    check("a question finds its article", [nearest("how do I make a loaf?"), nearest("my vehicle needs a service")], [1, 2])
    library("INSERT INTO library.articles SELECT n, 'Note ' || n, 'On taxes' FROM generate_series(10, 300) n")
    worker.restart()
    library("UPDATE library.articles SET title = 'Stars', body = 'Point the telescope at the night sky.' WHERE article_id = 2")
    embedder.restart()
    library("DELETE FROM library.articles WHERE article_id = 1; UPDATE library.articles SET is_published = false WHERE article_id > 200")
    wait("the changes", is_equal, seconds=300)
    check("updates and deletes follow, through kills", [nearest("astronomy"), nearest("how do I make a loaf?") != 1], [2, True])
    stored = library("SELECT passage, embedding::text FROM library.embeddings ORDER BY article_id LIMIT 20")
    # The server's sums depend a little on the other texts of a batch.
    gap = max(abs(a - b) for text, vector in stored for a, b in zip(json.loads(vector), embed(text), strict=True))
    check("each vector is that of its own text", gap < 1e-3)


def check_sql():
    chat = Llama(CHAT)
    login = "api.key = '${env:MAINSTEM_MODEL_KEY}', model = 'small'"
    postgres.sql("CREATE EXTENSION vector; CREATE TABLE notes (id bigint, v vector(384)); CREATE TABLE short (id bigint, v vector(3))")
    found = sql(f"""
        CREATE FUNCTION embed(text TEXT) RETURNS ARRAY<FLOAT> LANGUAGE HTTP WITH (api = 'openai-embeddings', url = '{embedder.url}', {login});
        CREATE FUNCTION answer(text TEXT) RETURNS TEXT LANGUAGE HTTP
            WITH (api = 'openai-chat', url = '{chat.url}', prompt = 'Answer briefly.', temperature = 0, max.tokens = 20, {login});
        CREATE SOURCE questions (id BIGINT, text TEXT);
        CREATE SOURCE answers (id BIGINT, answer TEXT);
        CREATE SOURCE vectors (id BIGINT, v ARRAY<FLOAT>);
        INSERT INTO questions VALUES (1, 'What is the capital of France?'), (2, NULL), (3, '{"word " * 900}');
        INSERT INTO answers SELECT id, answer(text) AS answer FROM questions WHERE id < 3;
        INSERT INTO vectors SELECT id, embed(text) AS v FROM questions;
        CREATE SINK notes FROM vectors WITH (connector = 'postgres', url = '{postgres.url()}');
        SELECT * FROM answers ORDER BY id""")
    check("a model answers, and NULL stays NULL", ["Paris" in found[0]["answer"], found[1]["answer"]], [True, None])
    wait("the vectors", lambda: len(postgres.sql("SELECT id FROM notes")) == 2)
    check("SQL's sink fills a column of pgvector", postgres.sql("SELECT id, vector_dims(v) FROM notes ORDER BY id"), [(1, 384), (2, None)])
    letters = cluster.read("dlq.insert_into_vectors")
    check("a text that is too long for the model is a dead letter", [json.loads(it.value())["id"] for it in letters], [3])


def check_search():
    """Without the plugin for vectors, OpenSearch has arrays of floats. Their JSON is that of a vector field."""
    search = OpenSearch()
    options = {"topics": "vectors", "key.ignore": True, "value.converter.schemas.enable": False, "connection.url": search.url}
    worker.put("index", {"connector.class": "elasticsearch-sink", "key.converter.schemas.enable": False} | options)
    hits = wait("a vector", lambda: requests.get(f"{search.url}/vectors/_search?q=id:1", timeout=60).json().get("hits", {}).get("hits"))
    check("the search sink sends a vector unchanged", hits[0]["_source"]["v"], json.loads(cluster.read("vectors")[0].value())["v"])


check_template()
check_sql()
check_search()
