// Loads a file into a topic. The server checks it first, and again whenever a field changes.
import { useState } from "preact/hooks";
import { sampleHref, topicNameFor } from "../../core/sql";
import {
  Button,
  Choice,
  Confirm,
  ErrorNote,
  Loading,
  Note,
  Panel,
  TextField,
  asFailure,
  filesLoaded,
  format,
  lacksRole,
  navigate,
  offer,
  path,
  safe,
  toast,
  useGet,
  useLive,
  type Api,
  type Offer,
} from "../../kit";
import { OptionFields } from "./options";
import { Columns, FirstRows, Messages } from "./preview";
import { SetRetention, periodOf } from "./retention";
import { NO_OPTIONS, commandOf, lackOf, sendFile, useFileCheck, type Action } from "./upload";
import "./load.css";

type Result = Api["LoadedFile"] & { topic: string };

const NAMES_SHOWN = 5;
const ACTIONS = [
  ["add", "Add to them"],
  ["replace", "Replace them"],
] as const;

const close = () => (offer.value = null);
const report = ({ records, topic }: Result) => `Loaded ${format.plural(records, "record")} into ${topic}.`;

export function LoadFile(offered: Offer) {
  const [result, setResult] = useState<Result>();
  const title = `Load ${offered.file.name}`;
  return result ? <Done title={title} result={result} /> : <Form {...offered} title={title} onLoaded={setResult} />;
}

function Form({ id, file, others, title, onLoaded, ...given }: Offer & { title: string; onLoaded(it: Result): void }) {
  const [topic, setTopic] = useState(given.topic ?? topicNameFor(file.name));
  const [options, setOptions] = useState(NO_OPTIONS);
  // A choice is about one topic's records.
  const [choice, setChoice] = useState<{ topic: string; action: Action }>();
  // `Confirm` would ask for the name below the preview, out of sight.
  const [typed, setTyped] = useState("");
  const [round, setRound] = useState(0);
  const [isLoading, setLoading] = useState(false);
  const upload = { file, topic: topic.trim(), options };
  const { data, error, isCurrent } = useFileCheck(upload, round);
  const action = data?.has_records ? (choice?.topic === upload.topic ? choice.action : "check") : "add";
  const blocked =
    (isLoading && "Loading. It continues if you close this.") ||
    lackOf(upload) ||
    (!isCurrent && "The file is being checked.") ||
    (error && "The file can't be loaded like this.") ||
    (data?.records === 0 && "The file has no records.") ||
    (action === "check" && "Choose whether to add or to replace.") ||
    (action === "replace" && typed !== upload.topic && `Type ${upload.topic} to confirm.`);

  async function load() {
    const isOpen = () => offer.peek()?.id === id;
    setLoading(true);
    try {
      const result = { ...(await sendFile(upload, action)), topic: upload.topic };
      if (isOpen()) onLoaded(result);
      else toast(report(result));
    } catch (error) {
      if (!isOpen()) toast(`${file.name} wasn't loaded: ${asFailure(error).what}`);
      // Some records may have arrived, so another attempt needs a new check and a new choice.
      setChoice(undefined);
      setRound(round + 1);
      throw error;
    } finally {
      setLoading(false);
      filesLoaded.value++;
    }
  }

  return (
    <Confirm
      stayOpen
      title={title}
      action={action === "replace" ? "Replace the records" : "Load the file"}
      harmful={action === "replace"}
      blocked={blocked}
      command={commandOf(upload, action)}
      onConfirm={load}
      onClose={close}
    >
      <p class="soft" role="status">
        {data && `${format.plural(data.records, "record")} with ${format.plural(data.columns.length, "column")}, `}
        {format.bytes(file.size)}. {!isLoading && round === 0 && "Nothing is stored yet."}
      </p>
      <fieldset class="stack load-fields" disabled={isLoading}>
        {others > 0 && (
          <Note level="warn">This is the first of {format.count(others + 1)} files. Drop one at a time.</Note>
        )}
        <TextField label="Topic" value={topic} onChange={setTopic} />
        {data?.has_records && (
          <Choice<Action>
            label="The topic has records."
            value={action}
            options={ACTIONS}
            onChange={(action) => setChoice({ topic: upload.topic, action })}
          />
        )}
        {action === "replace" && <Losses topic={upload.topic} />}
        {action === "replace" && <TextField label="Name" value={typed} onChange={setTyped} />}
        <ErrorNote error={error} />
        {data && <Messages {...data} />}
      </fieldset>
      {data ? <FirstRows {...data} /> : !error && !lackOf(upload) && <Loading />}
      <fieldset class="stack load-fields" disabled={isLoading}>
        <OptionFields
          options={options}
          onChange={setOptions}
          isWorkbook={/\.xlsx$/i.test(file.name)}
          messages={[error?.why, error?.remedy, ...(data?.warnings ?? [])].join(" ")}
        />
      </fieldset>
      {data && <Columns {...data} />}
    </Confirm>
  );
}

function Losses({ topic }: { topic: string }) {
  const { data } = useLive<Api["TopicState"]>(path`/api/topics/${topic}`);
  const records = data?.topic.records;
  const [jobs = [], groups = []] = [data?.users.filter(({ reads }) => reads), data?.groups];
  const names = (all: { name: string }[]) =>
    safe(
      all
        .slice(0, NAMES_SHOWN)
        .map(({ name }) => name)
        .join(", "),
    ) + (all.length > NAMES_SHOWN ? ", and more" : "");
  return (
    <Note level="warn">
      <b>What is lost</b>
      <ul class="sentences" aria-label="What is lost">
        <li>
          The topic is deleted with all its records{records ? ` (≈ ${format.count(records)})` : ""}, and created again
          with the same settings. This can't be undone.
        </li>
        {jobs.length > 0 ? (
          <li>Drop these readers first, because they would get its rows twice: {names(jobs)}.</li>
        ) : (
          groups.length > 0 && <li>These groups lose their offsets: {names(groups)}.</li>
        )}
      </ul>
    </Note>
  );
}

function Done({ title, result }: { title: string; result: Result }) {
  const [setsRetention, setSetsRetention] = useState(false);
  const config = useGet<Api["TopicSetting"][]>(path`/api/topics/${result.topic}/config`);
  const retention = config.data?.find(({ name }) => name === "retention.ms")?.value;
  if (setsRetention) {
    const back = () => {
      setSetsRetention(false);
      config.reload();
    };
    return <SetRetention topic={result.topic} onClose={back} />;
  }
  const leaveFor = (href: string) => () => {
    close();
    navigate(href);
  };
  return (
    <Panel title={title} onClose={close}>
      <div class="stack">
        <p role="status">
          <b>{safe(report(result))}</b>
        </p>
        <Messages warnings={result.warnings} notes={result.notes} />
        {retention && (
          <div class="row-wrap">
            <span>The topic keeps records {periodOf(Number(retention))}.</span>
            <Button blocked={lacksRole("operator")} onClick={() => setSetsRetention(true)}>
              Set the retention
            </Button>
          </div>
        )}
        <div class="row-wrap">
          <Button primary onClick={leaveFor(sampleHref(result.topic))}>
            Query this topic
          </Button>
          <Button onClick={leaveFor(path`/topics/${result.topic}`)}>Open the topic</Button>
        </div>
      </div>
    </Panel>
  );
}
