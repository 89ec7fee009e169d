// The registry's terms in plain words.

export const FORMATS = { AVRO: "Avro", JSON: "JSON Schema", PROTOBUF: "Protobuf" };

export const LEVELS: Record<string, string> = {
  BACKWARD: "A new version must read the records of the latest version.",
  BACKWARD_TRANSITIVE: "A new version must read the records of all earlier versions.",
  FORWARD: "The latest version must read the records of a new version.",
  FORWARD_TRANSITIVE: "All earlier versions must read the records of a new version.",
  FULL: "A new version and the latest version must read each other's records.",
  FULL_TRANSITIVE: "A new version and all earlier versions must read each other's records.",
  NONE: "Any valid schema is accepted, even if it breaks readers.",
};
