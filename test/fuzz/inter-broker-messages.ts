import type { Uuid } from '../../src/base/uuid.ts'
import { isMetadataCommand } from '../../src/broker/cluster/metadata-command-schema.ts'
import { SUPPORTED_FEATURE_RANGES } from '../../src/broker/metadata/features.ts'
import type { MetadataCommand } from '../../src/broker/metadata/metadata-command.ts'
import { FrameError, packr } from '../../src/broker/peers/frame.ts'
import { FrameReader } from '../../src/broker/peers/frame-reader.ts'
import { FrameWriter } from '../../src/broker/peers/frame-writer.ts'
import { decodeHello, encodeHello, encodeHelloHeader, NONCE_BYTES } from '../../src/broker/peers/hello.ts'
import { decodePeerRejection, PeerRejectedError } from '../../src/broker/peers/peer-rejected-error.ts'
import { decodeRaftMessage, encodeRaftMessage } from '../../src/broker/peers/raft-codec.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import {
  decodeHeartbeat,
  decodeHeartbeatResponse,
  encodeHeartbeat,
  encodeHeartbeatResponse,
} from '../../src/raft/heartbeats/heartbeat-codec.ts'
import type { RaftMessage } from '../../src/raft/messages.ts'
import {
  directoryOf,
  MetadataCluster,
  replicaOn,
} from '../support/fixtures/metadata-state-machine-fixture.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const FRAME_BYTES_MAX = 64 * 1024
const NO_TOPIC = directoryOf('no topic')

/**
 * Fuzzes the inter-broker protocol. Frames, handshakes, Raft messages and heartbeats must decode or fail with
 * the expected error type.
 */
export const peerFrames: FuzzTarget = {
  name: 'peer frames',
  weight: 2,
  run(random, inputs) {
    const stream = mutated(random, streamOf(random))
    inputs.set('stream', stream)
    const reader = new FrameReader(FRAME_BYTES_MAX)
    const read = { frames: 0, messages: 0 }
    try {
      for (let at = 0; at < stream.length; ) {
        const count = stream.subarray(at).copy(reader.target())
        invariant(count > 0, 'the reader must provide buffer space')
        reader.filled(count)
        at += count
        for (let frame = reader.next(); frame !== null; frame = reader.next()) {
          read.frames++
          if (isDecodable(frame.fields, frame.bytes)) read.messages++
        }
      }
    } catch (error) {
      if (error instanceof FrameError) return 'invalid frame'
      throw error
    }
    return read.messages > 0 ? 'understood' : 'not understood'
  },
}

function isDecodable(fields: readonly unknown[], bytes: Buffer): boolean {
  decodePeerRejection(fields)
  if (decodeHeartbeat(fields) !== null || decodeHeartbeatResponse(fields) !== null) return true
  const decoded = decodeRaftMessage(fields, bytes)
  if (decoded !== null) {
    const { group, message } = decoded
    const reencoded = encodeRaftMessage(group, message)
    invariant(
      decodeRaftMessage(reencoded.fields, bytes) !== null,
      'a decoded message must be encodable again',
    )
    return true
  }
  try {
    return decodeHello(fields).hello.pairId >= 0
  } catch (error) {
    if (error instanceof PeerRejectedError) return false
    throw error
  }
}

/** Generates a stream of valid inter-broker frames. */
function streamOf(random: Random): Buffer {
  const writer = new FrameWriter()
  for (let left = 1 + random.below(4); left > 0; left--) {
    const kind = random.below(20)
    if (random.chance(0.5)) {
      const { fields, bytes } = encodeRaftMessage({ topicId: NO_TOPIC, partition: 1 }, random.pick(MESSAGES))
      writer.add(kind, packr.pack(fields), bytes, null)
    } else writer.add(kind, random.pick(CONTROLS), [], null)
  }
  return Buffer.concat(writer.take().pieces as Buffer[])
}

const POSITION = { term: 3, minor: 0, offset: 7 }
const MARK = { term: 3, minor: 0, startOffset: 7, voters: [replicaOn(1), replicaOn(2)], oldVoters: null }
const ENVELOPE = { from: replicaOn(1), to: replicaOn(2), term: 3 }
const BATCH = encodeBatch({ records: [{ timestamp: 1, key: null, value: Buffer.from('value') }] })

const MESSAGES: readonly RaftMessage[] = [
  {
    type: 'vote-request',
    ...ENVELOPE,
    isPreVote: true,
    hasAllCommitted: false,
    isInEveryQuorum: false,
    position: POSITION,
  },
  { type: 'heartbeat', ...ENVELOPE, commit: POSITION, startOffset: 0 },
  { type: 'append-reject', ...ENVELOPE, hint: POSITION },
  { type: 'reset', ...ENVELOPE, mark: MARK, startOffset: 9 },
  {
    type: 'append',
    ...ENVELOPE,
    previous: { term: 0, minor: 0, offset: 0 },
    commit: POSITION,
    startOffset: 0,
    entries: [
      { type: 'batches', from: 0, to: 1, bytes: BATCH },
      { type: 'mark', mark: MARK },
    ],
  },
]

const HELLO = {
  clusterId: 'meadow',
  nodeId: 1,
  directoryId: directoryOf('disk'),
  incarnation: directoryOf('run'),
  features: ['one'],
  channel: 'control' as const,
  pairId: 1,
}
const GROUP = { handle: 1, commit: POSITION, startOffset: 0 }
const ANNOUNCED_GROUP = { ...GROUP, ...ENVELOPE, topicId: NO_TOPIC, partition: 0 }
const HEARTBEAT = {
  sequence: 1,
  isReset: true,
  groupCount: 1,
  intervalMs: 100,
  announced: [ANNOUNCED_GROUP],
  updated: [GROUP],
  ended: [4],
}

const CONTROLS: readonly Buffer[] = [
  encodeHelloHeader(encodeHello(HELLO, Buffer.alloc(NONCE_BYTES))),
  packr.pack(['wrong-cluster', 'it is in another one']),
  packr.pack(encodeHeartbeat(HEARTBEAT)),
  packr.pack(encodeHeartbeatResponse({ sequence: 1, needsReset: false, notFollowing: [2] })),
]

/**
 * Fuzzes metadata commands from other brokers. A command that passes validation must be decided, and its
 * events must be readable from the log.
 */
export const peerCommands: FuzzTarget = {
  name: 'peer commands',
  weight: 2,
  run(random, inputs) {
    const cluster = MetadataCluster.of([null, null, null])
    const { id } = cluster.create('a', { partitionCount: 2 })
    const outcomes = new Set<string>()
    for (let left = 5; left > 0; left--) {
      const command = mutateValue(random, random.pick(commandsOn(id)))
      inputs.set(`command ${left}`, packr.pack(command))
      const sent: unknown = packr.unpack(packr.pack(command))
      const isAccepted = isMetadataCommand(sent)
      if (isAccepted)
        invariant(cluster.submit(sent).kind === sent.kind, 'a valid command must get a matching reply')
      outcomes.add(isAccepted ? 'taken' : 'refused')
    }
    return [...outcomes].sort().join(' and ')
  },
}

function commandsOn(id: Uuid): readonly MetadataCommand[] {
  const rest = { incarnation: directoryOf('run'), rack: 'r', peerAddress: { host: 'h', port: 9 } }
  const endpoints = [{ listener: 'PLAINTEXT', host: 'h', port: 9092 }]
  const report = { leaderEpoch: 1, minor: 0, voters: [replicaOn(1)], isr: [1] }
  const creation = { partitionCount: 2, replicationFactor: 2, assignment: null, configs: [] }
  const assigned = { partitionCount: -1, replicationFactor: -1, configs: [['retention.ms', '5']] as const }
  const assignment = [{ index: 0, replicas: [1, 2] }]
  return [
    {
      kind: 'create-topics',
      topics: [
        { name: 'b', ...creation },
        { name: 'c', ...assigned, assignment },
      ],
      validateOnly: false,
      internal: false,
    },
    { kind: 'delete-topics', topics: [{ name: 'a' }, { id }] },
    { kind: 'create-partitions', topics: [{ name: 'a', count: 3, assignment: [[1]] }], validateOnly: false },
    {
      kind: 'alter-configs',
      alterations: [
        {
          resource: 'topic',
          name: 'a',
          replace: false,
          changes: [{ name: 'retention.ms', operation: 'set', value: '7' }],
        },
      ],
      validateOnly: false,
    },
    { kind: 'allocate-producer-ids', brokerId: 1 },
    {
      kind: 'register-broker',
      brokerId: 4,
      directoryId: directoryOf('disk 4'),
      endpoints,
      features: SUPPORTED_FEATURE_RANGES,
      ...rest,
    },
    { kind: 'fence-broker', brokerId: 2, brokerEpoch: 1 },
    { kind: 'finalize-features', levels: [['millrace.version', 1]], validateOnly: false },
    { kind: 'unregister-broker', brokerId: 2 },
    {
      kind: 'report-partitions',
      brokerId: 1,
      brokerEpoch: 0,
      partitions: [{ topicId: id, partition: 1, ...report }],
    },
    { kind: 'change-replicas', topicId: id, partition: 0, replicas: [2, 3] },
    { kind: 'reconcile-replicas' },
    { kind: 'adopt-topics', brokerId: 1, topics: [{ name: 'd', id: NO_TOPIC, partitionCount: 2 }] },
  ]
}

const HOSTILE: readonly unknown[] = [
  ...[null, true, -1, 0, 1, 1.5, 2 ** 31, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY],
  ...[
    '',
    'x',
    'x'.repeat(40_000),
    '__proto__',
    'kind',
    '\ud800',
    [],
    [null],
    {},
    { length: 3 },
    Buffer.from('x'),
  ],
]

/** Returns a copy of plain data, usually with one nested value replaced by an edge case. */
export function mutateValue(random: Random, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || random.chance(0.1)) return random.pick(HOSTILE)
  if (Array.isArray(value)) {
    if (value.length === 0 || random.chance(0.1)) return [...value, random.pick(HOSTILE)]
    const at = random.below(value.length)
    return value.map((element, index) => (index === at ? mutateValue(random, element) : element))
  }
  if (Buffer.isBuffer(value)) return mutated(random, value)
  const name = random.pick(Object.keys(value))
  const field = (value as Record<string, unknown>)[name]
  return { ...value, [name]: name === 'kind' && random.chance(0.9) ? field : mutateValue(random, field) }
}
