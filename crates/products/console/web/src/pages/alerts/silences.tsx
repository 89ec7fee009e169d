// Starts, lists and ends silences.

import { useState } from "preact/hooks";
import {
  Button,
  Checkbox,
  Choice,
  Confirm,
  Empty,
  ErrorNote,
  Table,
  TextField,
  curl,
  lacksRole,
  safe,
  send,
  toast,
  useAction,
  type Api,
} from "../../kit";
import { moment, type Alert } from "./words";

const SILENCES = "/api/alerts/silences";
const HOURS: [string, string][] = [
  ["1", "1 hour"],
  ["4", "4 hours"],
  ["24", "1 day"],
  ["168", "1 week"],
];

export function SilenceForm({ alert, onClose }: { alert: Alert; onClose: () => void }) {
  const [hours, setHours] = useState("1");
  const [all, setAll] = useState(false);
  const [comment, setComment] = useState("");
  const body: Api["NewSilence"] = {
    rule: alert.rule,
    subject: all ? "*" : alert.subject,
    seconds: Number(hours) * 3600,
    comment,
  };
  const start = async () => {
    const silence = await send<Api["Silence"]>("POST", SILENCES, body);
    toast(`Silenced until ${moment(silence.until_ms)}.`);
  };
  return (
    <Confirm
      title={`Silence ${alert.rule}`}
      action="Silence"
      command={curl(SILENCES, "POST", body)}
      onConfirm={start}
      onClose={onClose}
    >
      <div class="stack">
        <p class="alert-text">{safe(alert.summary)}</p>
        <p class="soft">The alert stays on this page and leaves the Overview. Nobody is notified that it fires.</p>
        <div>
          <Choice label="For" value={hours} options={HOURS} onChange={setHours} />
        </div>
        <TextField label="Reason" value={comment} onChange={setComment} />
        {alert.subject && (
          <Checkbox label={`Silence this rule for every ${alert.kind}`} value={all} onChange={setAll} />
        )}
      </div>
    </Confirm>
  );
}

export function Silences({ silences }: { silences: Api["Silence"][] }) {
  const end = useAction(async ({ rule, subject }: Api["Silence"]) => {
    await send("POST", SILENCES, { rule, subject, seconds: 0 });
    toast("The silence has ended.");
  });
  if (silences.length === 0)
    return <Empty title="Nothing is silenced">Open an active alert to stop its notifications for a while.</Empty>;
  return (
    <>
      <ErrorNote error={end.error} />
      <Table
        fill
        label="Silences"
        rows={silences}
        rowKey={({ rule, subject }) => `${rule}:${subject}`}
        columns={[
          { id: "rule", title: "Rule", cell: (silence) => silence.rule },
          { id: "subject", title: "Subject", cell: (silence) => silence.subject },
          { id: "comment", title: "Reason", wide: true, cell: (silence) => silence.comment },
          { id: "until", title: "Until", numeric: true, cell: (silence) => moment(silence.until_ms) },
          {
            id: "end",
            title: "Action",
            width: 90,
            cell: (silence) => (
              <Button blocked={lacksRole("operator")} small disabled={end.busy} onClick={() => end.run(silence)}>
                End
              </Button>
            ),
          },
        ]}
      />
    </>
  );
}
