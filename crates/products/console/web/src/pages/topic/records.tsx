// The tab with the records: search, volume, list and details.

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import {
  Button,
  Empty,
  ErrorNote,
  Loading,
  Table,
  WithDetails,
  filesLoaded,
  format,
  mainstem,
  param,
  setParams,
  type Api,
  type Column,
} from "../../kit";
import { RecordDetails } from "./details";
import { Export } from "./export";
import { Feed } from "./feed";
import { FieldChoice, fieldColumns } from "./fields";
import { PayloadLine } from "./payload";
import { produced } from "./produce";
import { NO_SEARCH, hasFilter, isLive, isNarrowed, place, searchUrl } from "./query";
import { SearchBar, SearchStatus } from "./search";
import { Volume } from "./volume";

export function Records({ topic }: Api["TopicState"]) {
  const [round, setRound] = useState(0);
  const version = round + produced.value + filesLoaded.value;
  const feed = useMemo(() => new Feed(topic.name), [searchUrl(topic.name), version]);
  const list = useRef<HTMLDivElement>(null);
  const scroller = () => list.current?.querySelector(".rows");
  useEffect(() => {
    void feed.search();
    return () => feed.cancel();
  }, [feed]);
  useTail(feed, () =>
    Boolean(scroller()?.scrollTop || list.current?.querySelector("tbody:hover, tbody:focus-within") || param("m")),
  );

  const rows = feed.rows.value;
  const showWaiting = () => {
    feed.showWaiting();
    scroller()?.scrollTo(0, 0);
  };
  return (
    <>
      <SearchBar topic={topic} onSearch={() => setRound(round + 1)} />
      {/* A tail reserves the space, so that its first rows stay in place. */}
      {(topic.records !== 0 || isLive()) && (
        <Volume
          key={`${version} ${topic.records === 0}`}
          topic={topic.name}
          matches={hasFilter() ? rows.map((row) => row.timestamp_ms) : null}
        />
      )}
      <SearchStatus feed={feed} onShowWaiting={showWaiting} />
      <FieldChoice rows={rows} />
      {feed.error.value && (
        <div class="body">
          <ErrorNote error={feed.error.value} />
        </div>
      )}
      <WithDetails details={param("m") && <RecordDetails topic={topic} at={param("m")} />}>
        <div class="record-list" ref={list}>
          {rows.length === 0 ? (
            <NoRecords topic={topic.name} feed={feed} />
          ) : (
            <Table
              label="Records"
              fill
              rows={rows}
              rowKey={place}
              columns={columns(rows)}
              selected={param("m")}
              onOpen={(row) => setParams({ m: place(row) }, { replace: Boolean(param("m")) })}
              level={(row) => (row.value?.error ? "bad" : undefined)}
            />
          )}
        </div>
      </WithDetails>
      {param("do") === "download" && <Export topic={topic.name} />}
    </>
  );
}

function useTail(feed: Feed, isBeingRead: () => boolean) {
  // A browser has six connections per host, so a hidden tab gives its own back.
  const [isHidden, setHidden] = useState(document.hidden);
  useEffect(() => {
    const update = () => setHidden(document.hidden);
    document.addEventListener("visibilitychange", update);
    return () => document.removeEventListener("visibilitychange", update);
  }, []);
  const follows = isLive() && !isHidden && feed.progress.value !== null;
  useEffect(() => {
    if (!follows) return;
    const tail = new AbortController();
    void feed.follow(tail.signal, isBeingRead).then(() => {
      if (!tail.signal.aborted) setParams({ live: null }, { replace: true });
    });
    return () => tail.abort();
  }, [feed, follows]);
}

function columns(rows: Api["RecordView"][]): Column<Api["RecordView"]>[] {
  const midnight = new Date().setHours(0, 0, 0, 0);
  const isToday = rows.every((row) => row.timestamp_ms >= midnight && row.timestamp_ms < midnight + 86_400_000);
  const time = isToday ? format.stamp : format.dateTime;
  const fields = fieldColumns(rows);
  const value: Column<Api["RecordView"]> = {
    id: "value",
    title: "Value",
    cell: (row) => <PayloadLine payload={row.value} absent="null: a tombstone" />,
  };
  const isTable = fields.length > 0;
  const hasOp = isTable && rows.some((row) => row.unwrapped_value?.op);
  const op: Column<Api["RecordView"]> = { id: "op", title: "Op", width: 52, cell: (row) => row.unwrapped_value?.op };
  return [
    {
      id: "time",
      title: "Time",
      width: isToday ? 128 : 212,
      cell: (row) => <span class="mono">{time(row.timestamp_ms)}</span>,
    },
    { id: "part", title: "Part", width: 52, numeric: true, wide: true, cell: (row) => row.partition },
    { id: "offset", title: "Offset", width: 108, numeric: true, wide: true, cell: (row) => format.count(row.offset) },
    ...(hasOp ? [op] : []),
    {
      id: "key",
      title: "Key",
      width: 150,
      wide: true,
      cell: (row) => <PayloadLine payload={(isTable && row.unwrapped_key?.data) || row.key} />,
    },
    ...(isTable ? fields : [value]),
    {
      id: "size",
      title: "Size",
      width: 76,
      numeric: true,
      wide: true,
      cell: (row) => format.bytes(row.value?.stored_bytes ?? null),
    },
  ];
}

function NoRecords({ topic, feed }: { topic: string; feed: Feed }) {
  if (feed.isSearching.value) return <Loading />;
  if (feed.error.value || feed.cursor.value || !feed.progress.value) return null;
  if (isNarrowed()) {
    return (
      <Empty title="No record matches">
        <Button onClick={() => setParams(NO_SEARCH)}>Clear the search</Button>
      </Empty>
    );
  }
  return (
    <Empty title="No records yet" command={mainstem("produce", [topic])}>
      Produce one here, load a file, or type lines into this command.
    </Empty>
  );
}
