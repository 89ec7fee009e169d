// One record, with its headers and event attributes.

import { Button, Details, Facts, Loaded, Note, copy, format, path, safe, setParams, useGet, type Api } from "../../kit";
import { PayloadBlock, PayloadLine, plain } from "./payload";

const FORMATS = { json: "JSON", text: "text", base64: "binary" };

export function RecordDetails({ topic, at }: { topic: Api["Topic"]; at: string }) {
  const [partition = "", offset = ""] = at.split(":");
  const url = path`/api/topics/${topic.name}/messages/${partition}/${offset}`;
  const file = `${topic.name}-${partition}-${offset}`;
  const record = useGet<Api["RecordView"]>(url);
  return (
    <Details title={`Partition ${partition}, offset ${offset}`} onClose={() => setParams({ m: null })}>
      <Loaded resource={record}>
        {(record) => (
          <div class="record">
            <Part
              name="Value"
              payload={record.value}
              url={`${url}/value`}
              file={`${file}.value`}
              absent="Null: a tombstone. Compaction deletes its key."
            />
            <Part name="Key" payload={record.key} url={`${url}/key`} file={`${file}.key`} absent="Null" />
            <Attributes record={record} />
            <h3>Record</h3>
            <Facts
              facts={[
                ["Time", `${format.dateTime(record.timestamp_ms)} ${format.zone()}`],
                ["Epoch ms", String(record.timestamp_ms)],
                [
                  "Whole",
                  <a class="btn tiny" href={`${url}/record`} download={`${file}.json`}>
                    Download as JSON
                  </a>,
                ],
              ]}
            />
          </div>
        )}
      </Loaded>
    </Details>
  );
}

function Attributes({ record: { headers, header_count, event } }: { record: Api["RecordView"] }) {
  return (
    <>
      {event.length > 0 && (
        <>
          <h3>Event</h3>
          <Facts facts={event.map(({ name, value }) => [name, <PayloadLine payload={value} />])} />
        </>
      )}
      <h3>
        Headers{header_count > headers.length && `: the first ${headers.length} of ${format.count(header_count)}`}
      </h3>
      {headers.length === 0 ? (
        <p class="soft">None</p>
      ) : (
        <Facts facts={headers.map(({ name, value }) => [safe(plain(name)), <PayloadLine payload={value} />])} />
      )}
    </>
  );
}

type PartProps = { name: string; payload?: Api["Payload"] | null; url: string; file: string; absent: string };

function Part({ name, payload, url, file, absent }: PartProps) {
  if (!payload)
    return (
      <>
        <h3>{name}</h3>
        <p class="soft">{absent}</p>
      </>
    );
  const kind = payload.schema_id && !payload.error ? `schema ${payload.schema_id}` : FORMATS[payload.format];
  return (
    <>
      <div class="part-head">
        <h3>
          {name} · {kind} · {format.bytes(payload.stored_bytes)}
        </h3>
        {!payload.is_truncated && (
          <Button small onClick={() => copy(plain(payload), name)}>
            Copy<span class="sr"> {name}</span>
          </Button>
        )}
        <a class="btn tiny" href={url} download={file} aria-label={`Download ${name}`}>
          Download
        </a>
      </div>
      {payload.error && <Note level="bad">Cannot decode: {safe(payload.error)}. These are the stored bytes.</Note>}
      {payload.is_truncated && <Note>This is only the start. The download has all bytes.</Note>}
      <PayloadBlock payload={payload} />
    </>
  );
}
