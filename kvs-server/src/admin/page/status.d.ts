// The fields of /status that the page reads. kvs-protocol/src/status.rs describes them.

export interface Status {
  version: string;
  commit?: string;
  state: string;
  addr: string;
  tls: boolean;
  authentication: boolean;
  engine: string;
  pool: string;
  sync: string;
  store: string | null;
  uptimeSeconds: number;
  readOnly: boolean;
  keys?: number;
  liveBytes?: number;
  deadBytes?: number;
  diskBytes: number;
  indexBytes?: number;
  memoryBytes?: number;
  memoryLimitBytes?: number;
  damagedSegments?: number;
  compacting?: boolean;
  compactions?: number;
  compactionFailures?: number;
  compactionReclaimedBytes?: number;
  compactionBacklogBytes?: number;
  volume?: { capacityBytes: number; availableBytes: number };
  replication?: Replication;
  shards?: Shards;
  queues?: Queue[];
  redeliver?: Redelivered[];
  events?: Event[];
}

export interface Queue {
  database: number;
  key: string;
  length: number | null;
  undelivered?: number;
  oldestJobAgeSeconds?: number;
}

export interface Redelivered {
  database: number;
  key: string;
  jobs: { held: number; returned: number; abandoned: number } | null;
  protected: number;
}

export type Event = { atMs: number } & (
  | { kind: "election"; leader: string }
  | { kind: "flush"; database: number | null; keys: number | null }
  | { kind: "restore"; keys: number | null }
  | { kind: "noLeader" | "volumeFull" | "volumeFreed" }
);

export interface Replication {
  address: string;
  role: string;
  leader: string | null;
  spareMembers: number | null;
  members: { address: string; votes: boolean; lag?: number; clientAddress?: string }[];
  notReady: string | null;
  problem: string | null;
  unreachable: { address: string; message: string }[];
  warnings?: string[];
  archive?: Archive;
}

export interface Archive {
  rangeMs: [number, number] | null;
  isHalted?: boolean;
  formerDataMs?: number | null;
  gaps: number;
  lastGapMs: [number, number] | null;
  problem: string | null;
}

export interface Shards {
  number: number;
  count: number;
  slots: string;
  step?: string;
  copiedRecords?: number;
  problem?: string;
  map?: {
    count: number;
    shards: { number: number; address: string; slots: string }[];
    moving?: { source: number; target: number; slots: string };
    isSettled: boolean;
    withoutOwner?: string;
    problem?: string;
  };
}
