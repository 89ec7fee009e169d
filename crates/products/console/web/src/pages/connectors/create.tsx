// A new connector: first its class, then the form of that class.

import { Loaded, Panel, Section, hrefWith, param, safe, setParams, useGet, type Api } from "../../kit";
import { Form } from "../connector/form";
import { shortClass } from "../connector/state";

/** What users look for, by a class's name or its last part. */
const SYSTEMS = new Map([
  ["ClickHouseSinkConnector", "ClickHouse"],
  ["DatagenConnector", "Made-up events"],
  ["ElasticsearchSinkConnector", "Elasticsearch or OpenSearch"],
  ["FileStreamSinkConnector", "Lines to a file"],
  ["FileStreamSourceConnector", "Lines from a file"],
  ["HttpSinkConnector", "Requests to a web service"],
  ["IcebergSinkConnector", "Apache Iceberg"],
  ["JdbcSinkConnector", "MySQL, MariaDB, PostgreSQL or SQLite"],
  ["io.debezium.connector.jdbc.JdbcSinkConnector", "A database, with Debezium's options"],
  ["MariaDbConnector", "Changes in MariaDB"],
  ["MqttSinkConnector", "Messages to MQTT"],
  ["MqttSourceConnector", "Messages from MQTT"],
  ["MySqlConnector", "Changes in MySQL"],
  ["PostgresConnector", "Changes in PostgreSQL"],
  ["RedisSinkConnector", "Redis"],
  ["S3SinkConnector", "Files in S3"],
]);

const system = (name: string) => SYSTEMS.get(name) ?? SYSTEMS.get(shortClass(name)) ?? shortClass(name);
const close = () => setParams({ new: null, class: null });

export function Create() {
  const plugins = useGet<Api["ConnectorPlugins"]>("/api/connector-plugins");
  const chosen = param("class");
  if (chosen)
    return (
      <Form
        key={chosen}
        title={`New connector: ${system(chosen)}`}
        initial={{ "connector.class": chosen }}
        onClose={close}
      />
    );
  return (
    <Panel title="New connector" onClose={close}>
      <Loaded resource={plugins}>
        {({ plugins }) => (
          <>
            <Section title="Sources" note="write to topics">
              <a class="connector-plugin" href="/sql?example=database">
                <span class="strong">A whole database</span>
                <span class="dim small clip">PostgreSQL, MySQL or MariaDB, with one statement of SQL</span>
              </a>
              {plugins.filter(({ kind }) => kind === "source").map(link)}
            </Section>
            <Section title="Sinks" note="read from topics">
              {plugins.filter(({ kind }) => kind === "sink").map(link)}
            </Section>
          </>
        )}
      </Loaded>
    </Panel>
  );
}

function link(plugin: Api["ConnectorPlugin"]) {
  return (
    <a class="connector-plugin" href={hrefWith({ class: plugin.class })}>
      <span class="strong">{safe(system(plugin.class))}</span>
      <span class="dim small clip">{safe(plugin.class)}</span>
    </a>
  );
}
