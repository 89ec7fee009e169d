// A new connector: first its class, then the form of that class.

import { Loaded, Panel, Section, hrefWith, param, safe, setParams, useGet, type Api } from "../../kit";
import { Form } from "../connector/form";
import { shortClass } from "../connector/state";

const close = () => setParams({ new: null, class: null });

export function Create() {
  const plugins = useGet<Api["ConnectorPlugins"]>("/api/connector-plugins");
  const chosen = param("class");
  if (chosen)
    return (
      <Form key={chosen} title={`New ${shortClass(chosen)}`} initial={{ "connector.class": chosen }} onClose={close} />
    );
  return (
    <Panel title="New connector" onClose={close}>
      <Loaded resource={plugins}>
        {({ plugins }) => (
          <>
            <Section title="Sources" note="write to topics">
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
      <span class="strong">{safe(shortClass(plugin.class))}</span>
      <span class="dim small clip">{safe(plugin.class)}</span>
    </a>
  );
}
