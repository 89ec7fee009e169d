// The columns of a lag. The list of groups and the topics of one group share them.
import { format, severityTone, type Api, type Column } from "../../kit";
import { catchUp, lostIn, trend } from "./lag";

export const LAG_COLUMNS: Column<Pick<Api["GroupRow"], "lag" | "problem">>[] = [
  {
    id: "behind",
    title: "Behind",
    numeric: true,
    width: 104,
    sortBy: ({ lag }) => lag.behind_seconds,
    cell: ({ lag, problem }) => <span class={severityTone(problem)}>{format.behind(lag)}</span>,
  },
  {
    id: "lost",
    title: "Lost in",
    numeric: true,
    width: 104,
    sortBy: ({ lag }) => lag.lost_in_seconds,
    cell: ({ lag, problem }) => (
      <span class={problem === "critical" ? severityTone(problem) : "dim"}>{lostIn(lag)}</span>
    ),
  },
  { id: "trend", title: "Trend", numeric: true, wide: true, cell: ({ lag }) => trend(lag) ?? "–" },
  {
    id: "catchup",
    title: "Caught up in",
    numeric: true,
    width: 104,
    wide: true,
    sortBy: ({ lag }) => lag.catch_up_seconds,
    cell: ({ lag }) => catchUp(lag),
  },
  {
    id: "lag",
    title: "Lag",
    numeric: true,
    wide: true,
    sortBy: ({ lag }) => lag.records,
    cell: ({ lag }) => format.count(lag.records),
  },
  {
    id: "read",
    title: "Read",
    numeric: true,
    width: 80,
    wide: true,
    sortBy: ({ lag }) => lag.read_rate,
    cell: ({ lag }) => format.rate(lag.read_rate),
  },
];
