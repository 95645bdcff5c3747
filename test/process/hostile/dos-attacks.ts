import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { gzipSync } from 'node:zlib'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_TABLE, type ApiName, encodeRequest, type OutgoingRequestOf } from '../../../src/protocol/api.ts'
import {
  defaultMetadataRequest,
  defaultMetadataRequestTopic,
} from '../../../src/protocol/generated/metadata.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { nextTurn, sleep } from '../../support/runtime/wait.ts'

/** A load pattern of a misbehaving client. */
export interface Abuse {
  readonly name: string
  readonly pauseMs?: number
  /** The harness fails if the broker's longest event loop iteration or its retained memory exceeds these. */
  readonly limits?: { readonly turnMs: number; readonly liveMib: number }
  /** Sets up the abuse, given the broker's Kafka port. Resolves to a function that runs one round. */
  prepare(port: number, httpUrl: string): Promise<() => Promise<void>>
}

const TOPIC = 'abused'
const MANY = 10_000
/** The most producers that a partition tracks. */
const PRODUCERS = 100_000
/** The number of topics created for requests that name many existing topics. */
const EXISTING_TOPICS = 2000

async function dial(port: number): Promise<Socket> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  socket.on('error', () => {})
  await once(socket, 'connect')
  return socket
}

function frameOf<Name extends ApiName>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
): Buffer {
  return Buffer.concat(encodeRequest(API_TABLE[name], version, 1, 'hostile', request).pieces as Buffer[])
}

function requestPrefix(size: number): Buffer {
  const bytes = Buffer.alloc(12)
  bytes.writeInt32BE(size, 0)
  bytes.writeInt16BE(API_TABLE.Produce.key, 4)
  bytes.writeInt16BE(9, 6)
  return bytes
}

function numberedNames(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}-${index}`)
}

/** An abuse that repeats one request and waits for each response. */
function repeatRequest<Name extends ApiName>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
  prepare: (client: WireClient) => Promise<void> = async () => {},
): (port: number) => Promise<() => Promise<void>> {
  return async (port) => {
    const client = await WireClient.open(port)
    await prepare(client)
    return async () => {
      await client.send(name, version, request).frame
    }
  }
}

/** An abuse that repeatedly produces the same batches to its own topic. */
function repeatProduce(
  topic: string,
  batches: () => readonly Buffer[],
  configs: Readonly<Record<string, string>> = {},
): (port: number) => Promise<() => Promise<void>> {
  return async (port) => {
    const client = await WireClient.open(port)
    await createTopics(client, [topic], configs)
    const encoded = batches()
    return async () => {
      for (const batch of encoded) await produce(client, topic, Buffer.from(batch))
    }
  }
}

const COMPACTED = { 'cleanup.policy': 'compact' }

/** Pipelines one Produce request per batch. Resolves when all responses have arrived. */
async function produceAll(client: WireClient, topic: string, batches: Iterable<Buffer>): Promise<void> {
  let frames: Promise<Buffer>[] = []
  for (const records of batches) {
    const partitionData = [{ index: 0, records }]
    const topicData = [{ name: topic, topicId: ZERO_UUID, partitionData }]
    frames.push(
      client.send('Produce', 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }).frame,
    )
    if (frames.length < 1000) continue
    await Promise.all(frames)
    frames = []
  }
  await Promise.all(frames)
}

/** Yields a first batch for each of `count` producer ids that the broker never assigned. */
function* firstBatches(producerId: number, count: number, valueBytes: number): Generator<Buffer> {
  const records = [{ timestamp: Date.now(), key: null, value: Buffer.alloc(valueBytes) }]
  for (let next = 0; next < count; next++)
    yield encodeBatch({ producerId: producerId + next, producerEpoch: 0, baseSequence: 0, records })
}

/** A gzip batch of about 1 MB, with text that compresses to a third. */
function largeGzip(keys: number): Buffer {
  const word = () => randomBytes(6).toString('hex')
  const records = Array.from({ length: 12_000 }, (_, index) => ({
    timestamp: 1000,
    key: Buffer.from(`key-${index % keys}`),
    value: Buffer.from(`${word()} ${word()} ${'and so on '.repeat(10)} ${word()}`),
  }))
  return encodeBatch({ compression: 'gzip', records })
}

const range = (count: number) => Array.from({ length: count }, (_, index) => index)

/** The abuses of the Kafka listener. Their names label the rows of the results table. */
export const ABUSES: readonly Abuse[] = [
  {
    name: 'garbage and other protocols, 100 connections at once',
    async prepare(port) {
      const garbage = [Buffer.from('GET / HTTP/1.1\r\n\r\n'), randomBytes(200), Buffer.alloc(64, 0xff)]
      return async () => {
        await Promise.all(
          range(100).map(async (index) => {
            const socket = await dial(port)
            socket.resume().write(garbage[index % garbage.length]!)
            await Promise.race([once(socket, 'close'), sleep(50)])
            socket.destroy()
          }),
        )
      }
    },
  },
  {
    name: 'huge lengths: 100 MB announced, little sent',
    pauseMs: 200,
    async prepare(port) {
      return async () => {
        const sockets = await Promise.all(range(20).map(() => dial(port)))
        for (const socket of sockets) socket.write(requestPrefix(100 * 1024 * 1024 - 100))
        await sleep(100)
        for (const socket of sockets) socket.destroy()
      }
    },
  },
  {
    name: 'half-open peers and resets',
    async prepare(port) {
      const request = frameOf('Fetch', 12, { ...defaultFetchRequest(), maxWaitMs: 60_000, minBytes: 1 })
      return async () => {
        for (const index of range(50)) {
          const socket = await dial(port)
          socket.write(request)
          if (index % 2 === 0) socket.end()
          else socket.resetAndDestroy()
        }
      }
    },
  },
  {
    name: 'slow readers of large responses',
    pauseMs: 100,
    async prepare(port) {
      const client = await WireClient.open(port)
      await createTopics(client, [TOPIC])
      const batch = encodeBatch({
        records: [{ timestamp: 1000, key: null, value: randomBytes(900_000) }],
      })
      for (const _ of range(8)) await produce(client, TOPIC, Buffer.from(batch))
      const request = frameOf('Fetch', 11, fetchRequest([0], 50_000_000))
      const readers: Socket[] = []
      return async () => {
        const reader = await dial(port)
        reader.pause()
        for (const _ of range(50)) reader.write(request)
        readers.push(reader)
        if (readers.length > 20) readers.shift()!.destroy()
      }
    },
  },
  {
    name: 'decompression bombs to a compacted topic',
    prepare: repeatProduce(
      'bombed',
      () => [
        encodeBatch({
          compression: 'gzip',
          records: [{ timestamp: 1000, key: Buffer.from('k'), value: Buffer.alloc(60 * 1024 * 1024) }],
        }),
      ],
      COMPACTED,
    ),
  },
  {
    name: '1 MB gzip batches to a compacted topic',
    prepare: repeatProduce('gzipped', () => [largeGzip(1_000_000)], COMPACTED),
  },
  {
    name: '1 MB gzip batches that compaction rewrites',
    pauseMs: 100,
    prepare: repeatProduce('thinned', () => range(4).map(() => largeGzip(9000)), {
      ...COMPACTED,
      'segment.bytes': '1048576',
      'min.cleanable.dirty.ratio': '0',
      'max.message.bytes': '4000000',
    }),
  },
  {
    name: '1 MB gzip batches to a topic of another codec',
    prepare: repeatProduce('recompressed', () => [largeGzip(1_000_000)], { 'compression.type': 'lz4' }),
  },
  {
    name: 'timestamp lookups in 1 MB gzip batches',
    async prepare(port) {
      const client = await WireClient.open(port)
      await createTopics(client, ['timed'], { 'message.timestamp.type': 'CreateTime' })
      await produce(client, 'timed', largeGzip(1_000_000))
      return async () => {
        const partitions = [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: 1000 }]
        const topics = range(20).map(() => ({ name: 'timed', partitions }))
        await client.send('ListOffsets', 7, { replicaId: -1, isolationLevel: 0, timeoutMs: 0, topics }).frame
      }
    },
  },
  {
    name: 'metadata of 10,000 unknown topics',
    prepare: repeatRequest('Metadata', 9, {
      ...defaultMetadataRequest(),
      topics: numberedNames('asked', MANY).map((name) => ({ ...defaultMetadataRequestTopic(), name })),
      allowAutoTopicCreation: false,
    }),
  },
  {
    name: '10,000 topics created in one validate-only request',
    prepare: async (port) => {
      const client = await WireClient.open(port)
      const names = numberedNames('tried', MANY)
      return async () => {
        await createTopics(client, names, { 'segment.ms': '1000000' }, { validateOnly: true })
      }
    },
  },
  {
    name: `${EXISTING_TOPICS} topics created in one request`,
    pauseMs: 500,
    prepare: async (port) => {
      const client = await WireClient.open(port)
      let round = 0
      return async () => {
        const names = numberedNames(`made-${round++}`, EXISTING_TOPICS)
        await createTopics(client, names)
        await client.call('DeleteTopics', 5, { topicNames: names, topics: [], timeoutMs: 60_000 })
      }
    },
  },
  {
    name: `metadata of ${EXISTING_TOPICS} topics`,
    prepare: repeatRequest(
      'Metadata',
      9,
      { ...defaultMetadataRequest(), topics: null },
      createExistingTopics,
    ),
  },
  {
    name: `configs of ${EXISTING_TOPICS} topics described`,
    prepare: repeatRequest(
      'DescribeConfigs',
      4,
      {
        resources: numberedNames('existing', EXISTING_TOPICS).map((resourceName) => ({
          resourceType: 2,
          resourceName,
          configurationKeys: null,
        })),
        includeSynonyms: true,
        includeDocumentation: true,
      },
      createExistingTopics,
    ),
  },
  {
    name: 'committed offsets of 19,000 partitions',
    prepare: repeatRequest('OffsetFetch', 7, {
      groupId: 'group',
      topics: [{ name: 'existing-0', partitionIndexes: range(19_000) }],
      groups: [],
      requireStable: false,
    }),
  },
  {
    name: 'a fetch of 19,000 partitions',
    prepare: repeatRequest('Fetch', 11, { ...fetchRequest(range(19_000), 1000), maxWaitMs: 0 }),
  },
  {
    name: `a fetch of ${EXISTING_TOPICS} topics`,
    prepare: repeatRequest(
      'Fetch',
      11,
      {
        ...fetchRequest([], 1000),
        maxWaitMs: 0,
        topics: numberedNames('existing', EXISTING_TOPICS).map((topic) => ({
          ...fetchRequest([0], 1000).topics[0]!,
          topic,
        })),
      },
      createExistingTopics,
    ),
  },
  {
    name: 'offsets of 19,000 partitions listed',
    prepare: repeatRequest('ListOffsets', 7, {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [
        {
          name: 'existing-0',
          partitions: range(19_000).map((partitionIndex) => ({
            partitionIndex,
            currentLeaderEpoch: -1,
            timestamp: -1,
          })),
        },
      ],
    }),
  },
  {
    name: '19,000 partitions produced to at once',
    prepare: repeatRequest('Produce', 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 1000,
      topicData: [
        {
          name: 'nowhere',
          topicId: ZERO_UUID,
          partitionData: range(19_000).map((index) => ({ index, records: null })),
        },
      ],
    }),
  },
  {
    name: '19,000 offsets committed at once',
    prepare: repeatRequest('OffsetCommit', 7, {
      groupId: 'committer',
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [
        {
          name: 'existing-0',
          topicId: ZERO_UUID,
          partitions: range(19_000).map((partitionIndex) => ({
            partitionIndex,
            committedOffset: 1,
            committedLeaderEpoch: -1,
            committedMetadata: 'x'.repeat(20),
          })),
        },
      ],
    }),
  },
  {
    name: '10,000 groups described at once',
    prepare: repeatRequest('DescribeGroups', 5, {
      groups: numberedNames('group', MANY),
      includeAuthorizedOperations: false,
    }),
  },
  {
    name: 'connections opened and closed in a tight loop',
    async prepare(port) {
      return async () => {
        const sockets = await Promise.all(range(50).map(() => dial(port)))
        for (const socket of sockets) socket.destroy()
        await nextTurn()
      }
    },
  },
  {
    name: `${PRODUCERS} producers of one partition, with frequent segment rolls`,
    pauseMs: 100,
    async prepare(port) {
      const client = await WireClient.open(port)
      await createTopics(client, ['written'], { 'segment.bytes': '1048576' })
      await produceAll(client, 'written', firstBatches(0, PRODUCERS, 1))
      let producerCount = PRODUCERS
      return async () => {
        await produceAll(client, 'written', firstBatches(producerCount, 20, 60_000))
        producerCount += 20
      }
    },
  },
  {
    name: '1 MB of empty gzip members',
    prepare: repeatProduce('members', () => {
      const member = gzipSync(Buffer.alloc(0))
      const batch = encodeBatch({ compression: 'gzip', records: [{ timestamp: 1, key: null, value: null }] })
      return [Buffer.concat([batch, ...range(40_000).map(() => member)])]
    }),
  },
]

async function createExistingTopics(client: WireClient): Promise<void> {
  await createTopics(client, numberedNames('existing', EXISTING_TOPICS))
}

function fetchRequest(partitions: readonly number[], maxBytes: number) {
  return {
    ...defaultFetchRequest(),
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: 50_000_000,
    topics: [
      {
        topic: TOPIC,
        topicId: ZERO_UUID,
        partitions: partitions.map((partition) => ({
          ...defaultFetchRequestTopicPartition(),
          partition,
          fetchOffset: 0,
          partitionMaxBytes: maxBytes,
        })),
      },
    ],
  }
}
