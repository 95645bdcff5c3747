/** Schemas of the log directory APIs (KIP-113, KIP-827). */

import { array, bool, int16, int32, int64, message, responseTo, string } from '../schema.ts'
import { partitionError, partitionsOfTopic } from './common-structs.ts'

export const AlterReplicaLogDirsRequest = message({
  kind: 'request',
  name: 'AlterReplicaLogDirs',
  key: 34,
  versions: '1-2',
  flexible: '2+',
  fields: {
    dirs: array().of({
      path: string(),
      topics: array().of({
        name: string(),
        partitions: array().of(int32()),
      }),
    }),
  },
})

export const AlterReplicaLogDirsResponse = responseTo(AlterReplicaLogDirsRequest, {
  throttleTimeMs: int32(),
  results: array().of({
    topicName: string(),
    partitions: array().of(partitionError),
  }),
})

export const DescribeLogDirsRequest = message({
  kind: 'request',
  name: 'DescribeLogDirs',
  key: 35,
  versions: '1-5',
  flexible: '2+',
  fields: {
    topics: array({ nullable: true }).of(partitionsOfTopic),
    // A Millrace extension, which Kafka skips.
    includeArchivedSizes: bool({ versions: '2+', tag: 10_000, default: false, ignorable: true }),
  },
})

export const DescribeLogDirsResponse = responseTo(DescribeLogDirsRequest, {
  throttleTimeMs: int32(),
  errorCode: int16({ versions: '3+', ignorable: true }),
  results: array().of({
    errorCode: int16(),
    logDir: string(),
    topics: array().of({
      name: string(),
      partitions: array().of({
        partitionIndex: int32(),
        partitionSize: int64(),
        offsetLag: int64(),
        isFutureKey: bool(),
        // Sent only on request. -1 if the topic is not tiered, and -2 if this broker does not know the size.
        archivedSize: int64({ versions: '2+', tag: 10_000, default: -1, ignorable: true }),
      }),
    }),
    totalBytes: int64({ versions: '4+', default: -1, ignorable: true }),
    usableBytes: int64({ versions: '4+', default: -1, ignorable: true }),
    isCordoned: bool({ versions: '5+', ignorable: true }),
  }),
})
