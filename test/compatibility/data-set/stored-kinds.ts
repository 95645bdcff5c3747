import { groupCodec } from '../../../src/broker/coordinator/groups/group-codec.ts'
import {
  groupTypeOfRecord,
  loadAllGroupTypes,
} from '../../../src/broker/coordinator/groups/group-type-registry.ts'
import { transactionCodec } from '../../../src/broker/coordinator/transactions/transaction-codec.ts'
import { TRANSACTION_STATES } from '../../../src/broker/coordinator/transactions/transaction-types.ts'
import { METADATA_TOPIC, serviceTopic } from '../../../src/broker/metadata/internal-topics.ts'
import { metadataEventCodec } from '../../../src/broker/metadata/metadata-codec.ts'
import { CONFIG_RESOURCES, type MetadataEvent } from '../../../src/broker/metadata/metadata-event.ts'
import { shareStateCodec } from '../../../src/broker/share/state/share-state-machine.ts'
import type { ShareStateEvent } from '../../../src/broker/share/state/share-state-table.ts'
import type { CounterEvent } from '../../../src/extensions/counters/state/counter-event.ts'
import type { DelayedEvent } from '../../../src/extensions/delayed/state/delayed-event.ts'
import type { QueueEvent } from '../../../src/extensions/jobs/state/queue-store.ts'
import type { LockEvent } from '../../../src/extensions/locks/state/lock-holder-store.ts'
import type { LimiterEvent } from '../../../src/extensions/rate-limiter/state/limiter-machine.ts'
import type { OutboxEvent } from '../../../src/extensions/relay/outbox-registry.ts'
import type { SchedulerEvent } from '../../../src/extensions/scheduler/state/commands.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import type { WebhookEvent } from '../../../src/extensions/webhooks/state/commands.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeEvents } from '../../../src/state-machine/log-replay.ts'
import { adapterCodec, type InternalEvent } from '../../../src/state-machine/service/adapter/adapter-event.ts'
import type { SessionType } from '../../../src/state-machine/service/requests/session.ts'
import type { EventCodec } from '../../../src/state-machine/state-machine.ts'
import { decodeJournalFrame, type JournalRecord } from '../../../src/storage/journal/journal-record.ts'
import type { DataSet } from './data-set.ts'

/** The words of a text, as a union. */
type Words<Text, Found = never> = Text extends `${infer Word} ${infer Rest}`
  ? Words<Rest, Found | (Word extends `${infer Trimmed}\n` ? Trimmed : Word)>
  : Exclude<Found | Text, ''>

/** Splits a text into words. The call does not compile unless the text has every member of `Kind`. */
function all<Kind extends string>() {
  return <const Text extends string>(
    text: Text & ([Kind] extends [Words<Text>] ? unknown : { lacks: Exclude<Kind, Words<Text>> }),
  ): string[] => text.split(/\s+/)
}

/** The kinds of stored record, by the log or the table that has them. */
const EVENT_KINDS = {
  journal: all<JournalRecord['type']>()(
    `create hard-state marks reset log-start claim delete clean mark damage gaps purged segment
      txn-index cleaned replica-id snapshot`,
  ),
  metadata: all<MetadataEvent['kind']>()(
    `topic-created topic-deleted partitions-added replicas-changed partitions-reported configs-changed
      producer-ids-allocated broker-registered fencing-changed broker-unregistered topic-checkpoint
      configs-checkpoint deletion-checkpoint ids-checkpoint features-finalized`,
  ),
  runtime: all<InternalEvent['kind']>()(
    `effects session key-receipts retired-slots values token delivered target topic-deleted producer checkpoint limit
      position receipts`,
  ),
  'share-state': all<ShareStateEvent['kind']>()(`group topic partition patch reopened deleted topic-deleted`),
  'rate-limiter': all<LimiterEvent['kind']>()(
    `rule deleted override override-deleted usage partitioning adopted`,
  ),
  counters: all<CounterEvent['kind']>()(
    `counted counted-ranges deleted window-sums window-increments windows-dropped clock-rewound touched expirations
      configured owned parts own-part epoch inherited inherited-dropped
      distinct-window seen elements-merged sketch-set sketch-updated sketches-cleared`,
  ),
  locks: all<LockEvent['kind']>()(`granted removed last-token`),
  delayed: all<DelayedEvent['kind']>()(`pending copied completed deleted purged topic-deleted`),
  scheduler: all<SchedulerEvent['kind']>()(
    `schedule-saved progress-updated schedule-deleted run-updated runs checks-due`,
  ),
  jobs: all<QueueEvent['kind']>()(`queue-saved queue-deleted jobs texts rate-usage job-counters`),
  webhooks: all<WebhookEvent['kind']>()(
    `webhook changed failing reported cursor-updated cursor-dropped shared-offset source-removed
      deleted link link-removed`,
  ),
  relay: all<OutboxEvent['kind']>()(`outbox batch forgotten deleted`),
}

function storedKinds(): Record<string, readonly (string | number)[]> {
  return {
    ...EVENT_KINDS,
    'group record': Array.from({ length: 100 }, (_, type) => type).filter(
      (type) => groupTypeOfRecord(type) !== null,
    ),
    groups: ['group', 'offset'],
    transaction: TRANSACTION_STATES,
    configs: CONFIG_RESOURCES,
    keyspace: ['changes'],
    // The type `key` has the same records as `slot`.
    session: all<Exclude<SessionType, 'key'>>()('slot broker items'),
  }
}

/** The stored kinds that are newer than the newest recorded data set. This build's writer has a sample of each. */
export const NOT_YET_RECORDED: readonly string[] = ['counters counted-ranges']

/** The stored kinds of which the writer creates no sample, with the reason. */
const WITHOUT_SAMPLE: Readonly<Record<string, string>> = {
  'journal marks': 'needs a follower with a conflicting log',
  'journal damage': 'needs a corrupt log',
  'journal replica-id': 'needs a data directory of Kafka',
  'runtime retired-slots': 'needs a full memory budget',
  'counters windows-dropped': 'needs a full memory budget',
  'counters clock-rewound': 'needs a clock that is set back',
  'share-state reopened': 'needs a dead letter that cannot be written',
  'delayed deleted': 'needs pending records that are lost without a request',
  'group record 4': 'is obsolete, and only written as a tombstone',
  'transaction Dead': 'is never stored',
  'transaction PrepareEpochFence': 'is never stored',
}

/** Returns a message for each stored kind that has neither a sample nor a reason, or that has both. */
export async function missingSamples(dataSet: DataSet): Promise<string[]> {
  const samples = await samplesIn(dataSet)
  const table = storedKinds()
  const kinds = Object.entries(table).flatMap(([log, kinds]) => kinds.map((kind) => `${log} ${kind}`))
  return [
    ...SERVICES.flatMap(({ manifest: { name } }) =>
      name in table ? [] : `${name}: list its kinds of event`,
    ),
    ...kinds.flatMap((kind) => (samples.has(kind) || kind in WITHOUT_SAMPLE ? [] : `${kind} has no sample`)),
    ...Object.keys(WITHOUT_SAMPLE).flatMap((kind) =>
      samples.has(kind) ? `${kind} has a sample after all` : [],
    ),
  ]
}

/** Decodes the unencrypted logs. Returns each `LOG KIND` in them, and each `LOG KIND.FIELD`. */
export async function samplesIn({ copies }: DataSet): Promise<Set<string>> {
  const samples = new Set<string>()
  const readers = await logReaders()
  const add = (name: string, value: unknown): void => {
    samples.add(name)
    if (typeof value === 'object' && value !== null && !Buffer.isBuffer(value) && !Array.isArray(value))
      for (const [field, inner] of Object.entries(value)) add(`${name}.${field}`, inner)
  }
  for (const [path, bytes] of [copies.killed, copies.checkpointed].flatMap(({ files }) =>
    Object.entries(files),
  )) {
    if (path.endsWith('/raft.journal'))
      for (
        let at = 0, frame = decodeJournalFrame(bytes, 0);
        frame !== null;
        frame = decodeJournalFrame(bytes, at)
      ) {
        add(`journal ${frame.record.type}`, frame.record)
        at += frame.byteLength
      }
    const read = readers.get(/^\/data\/(.*)-\d+\/\d+\.log$/.exec(path)?.[1])
    for (let at = 0; read !== undefined && at < bytes.length; at += batchBytes(bytes, at))
      for (const [name, event] of read(bytes.subarray(at, at + batchBytes(bytes, at)))) add(name, event)
  }
  return samples
}

type LogReader = (batch: Buffer) => (readonly [kind: string, event: unknown])[]

function reader<Event>(codec: EventCodec<Event>, kindsOf: (event: Event) => string[]): LogReader {
  return (batch) =>
    decodeEvents(batch, codec).flatMap((event) => kindsOf(event).map((kind) => [kind, event] as const))
}

function serviceReader(name: string, codec: EventCodec<{ readonly kind?: string }>): LogReader {
  return reader(adapterCodec(codec), ({ internal, event }) => [
    internal === null ? `${name} ${event.kind ?? 'changes'}` : `runtime ${internal.kind}`,
    ...(internal?.kind === 'session' ? [`session ${internal.type}`] : []),
  ])
}

/** Returns the reader of each internal topic. */
async function logReaders(): Promise<ReadonlyMap<string | undefined, LogReader>> {
  await loadAllGroupTypes()
  const readers = new Map<string | undefined, LogReader>()
  readers.set(
    METADATA_TOPIC,
    reader(metadataEventCodec, (event) => [
      `metadata ${event.kind}`,
      ...(event.kind === 'configs-changed' ? [`configs ${event.resource}`] : []),
    ]),
  )
  readers.set(
    '__consumer_offsets',
    reader(groupCodec, (event) => [
      event.kind === 'record' ? `group record ${event.type}` : `groups ${event.kind}`,
    ]),
  )
  readers.set(
    '__transaction_state',
    reader(transactionCodec, ({ record }) => [`transaction ${record?.state}`]),
  )
  readers.set(
    serviceTopic('share-state'),
    serviceReader('share-state', shareStateCodec as EventCodec<object>),
  )
  for (const { manifest, load } of SERVICES) {
    const service = (await load()) as unknown as { code(): { readonly codec: EventCodec<object> } }
    readers.set(serviceTopic(manifest.name), serviceReader(manifest.name, service.code().codec))
  }
  return readers
}
