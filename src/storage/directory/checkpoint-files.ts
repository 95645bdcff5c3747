import { type Uuid, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { FormatError } from '../files/format-error.ts'

/**
 * Parsers and formatters for Kafka's checkpoint and metadata text files. The parsers tolerate carriage
 * returns, blank lines and extra spaces, and throw `FormatError` for any other deviation.
 */

/** One line of a Kafka offset checkpoint file, such as `recovery-point-offset-checkpoint`. */
interface CheckpointOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** Contents of meta.properties, version 1. */
export interface MetaProperties {
  readonly clusterId: string
  readonly nodeId: number
  /** The data directory's ID, or null if `meta.properties` was written by Kafka before 3.7. */
  readonly directoryId: string | null
}

const CHECKPOINT_VERSION = 0
const PARTITION_METADATA_VERSION = 0
const META_PROPERTIES_VERSION = 1

/**
 * Parses a Kafka offset checkpoint file and returns its entries in file order.
 * @throws FormatError if the text is malformed.
 */
export function parseOffsetCheckpoint(text: string): CheckpointOffset[] {
  return parseCheckpointLines(text).map((line) => {
    const [topic, partition, offset, ...rest] = line.split(/\s+/)
    if (topic === undefined || rest.length > 0) throw badLineError(line)
    return {
      topic,
      partition: parseNonNegativeInteger(partition, line),
      offset: parseNonNegativeInteger(offset, line),
    }
  })
}

export function formatOffsetCheckpoint(entries: readonly CheckpointOffset[]): string {
  return formatCheckpoint(entries.map(formatOffsetCheckpointLine))
}

export function formatOffsetCheckpointLine({ topic, partition, offset }: CheckpointOffset): string {
  return `${topic} ${partition} ${offset}`
}

/**
 * Parses a `leader-epoch-checkpoint` file.
 * @throws FormatError if the text is malformed, epochs do not increase, or offsets decrease.
 */
export function parseLeaderEpochCheckpoint(text: string): EpochStart[] {
  const epochs = parseCheckpointLines(text).map((line) => {
    const [epoch, startOffset, ...rest] = line.split(/\s+/)
    if (rest.length > 0) throw badLineError(line)
    return {
      epoch: parseNonNegativeInteger(epoch, line),
      startOffset: parseNonNegativeInteger(startOffset, line),
    }
  })
  for (let index = 1; index < epochs.length; index++) {
    const previous = epochs[index - 1]!
    const { epoch, startOffset } = epochs[index]!
    if (epoch <= previous.epoch || startOffset < previous.startOffset)
      throw new FormatError(
        'bad-entry',
        `leader epochs are out of order: epoch ${epoch} at offset ${startOffset} follows epoch ${previous.epoch} at offset ${previous.startOffset}`,
      )
  }
  return epochs
}

export function formatLeaderEpochCheckpoint(epochs: readonly EpochStart[]): string {
  return formatCheckpoint(epochs.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`))
}

/**
 * Parses a `partition.metadata` file and returns the topic ID.
 * @throws FormatError if the text is malformed.
 */
export function parsePartitionMetadata(text: string): Uuid {
  const properties = parseProperties(text)
  requireVersion(properties, PARTITION_METADATA_VERSION)
  const topicId = uuidFromString(properties.get('topic_id') ?? '')
  if (topicId === null) throw new FormatError('bad-entry', 'partition.metadata has no topic id')
  return topicId
}

/** Returns Kafka's two lines, and a third with the partition and a CRC-32C. Kafka reads only the first two. */
export function formatPartitionMetadata(topicId: Uuid, partition: number): string {
  const text = `version: ${PARTITION_METADATA_VERSION}\ntopic_id: ${uuidToString(topicId)}\npartition: ${partition}`
  return `${text} ${(crc32c(Buffer.from(text), 0, text.length) >>> 0).toString(16)}`
}

/**
 * Returns the topic ID and partition in a `partition.metadata` file. The partition is null if Kafka wrote the file, or
 * if the checksum is wrong.
 * @throws FormatError if the text is malformed.
 */
export function parsePartitionOwner(text: string): { topicId: Uuid; partition: number | null } {
  const topicId = parsePartitionMetadata(text)
  const partition = Number(/^partition: (\d+)/m.exec(text)?.[1])
  return { topicId, partition: text === formatPartitionMetadata(topicId, partition) ? partition : null }
}

/**
 * Parses a `meta.properties` file.
 * @throws FormatError if the text is malformed.
 */
export function parseMetaProperties(text: string): MetaProperties {
  const properties = parseProperties(text)
  requireVersion(properties, META_PROPERTIES_VERSION)
  const clusterId = properties.get('cluster.id') ?? ''
  if (clusterId === '') throw new FormatError('bad-entry', 'meta.properties has no cluster id')
  const nodeId = properties.get('node.id')
  return {
    clusterId,
    nodeId: parseNonNegativeInteger(nodeId, `node.id=${nodeId ?? ''}`),
    directoryId: properties.get('directory.id') ?? null,
  }
}

/**
 * Formats a `meta.properties` file. `writtenMs` becomes the date comment that Java properties files start
 * with.
 */
export function formatMetaProperties(properties: MetaProperties, writtenMs: number): string {
  const lines = ['#', `#${formatJavaDate(writtenMs)}`, `cluster.id=${escapeProperty(properties.clusterId)}`]
  if (properties.directoryId !== null) lines.push(`directory.id=${escapeProperty(properties.directoryId)}`)
  lines.push(`node.id=${properties.nodeId}`, `version=${META_PROPERTIES_VERSION}`)
  return `${lines.join('\n')}\n`
}

/** Validates a checkpoint file's version and entry count, and returns the entry lines. */
function parseCheckpointLines(text: string): string[] {
  const lines = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
  const [version, count, ...entries] = lines
  if (version === undefined || count === undefined)
    throw new FormatError('truncated', 'the checkpoint file has no header')
  if (parseNonNegativeInteger(version, version) !== CHECKPOINT_VERSION)
    throw new FormatError('bad-version', `unsupported checkpoint file version ${version}`)
  if (parseNonNegativeInteger(count, count) !== entries.length)
    throw new FormatError(
      'bad-count',
      `the checkpoint file has ${entries.length} entries, but its header declares ${count}`,
    )
  return entries
}

/** Returns the version and entry count lines that start an offset checkpoint file. */
export function formatOffsetCheckpointHeader(count: number): string {
  return `${CHECKPOINT_VERSION}\n${count}\n`
}

function formatCheckpoint(lines: readonly string[]): string {
  return `${[CHECKPOINT_VERSION, lines.length, ...lines].join('\n')}\n`
}

function parseNonNegativeInteger(text: string | undefined, line: string): number {
  const value = text !== undefined && /^\d{1,16}$/.test(text) ? Number(text) : -1
  if (!Number.isSafeInteger(value) || value < 0) throw badLineError(line)
  return value
}

function badLineError(line: string): FormatError {
  return new FormatError('bad-line', `unexpected line in the file: ${JSON.stringify(line.slice(0, 100))}`)
}

function requireVersion(properties: ReadonlyMap<string, string>, version: number): void {
  const found = properties.get('version')
  if (found === undefined) throw new FormatError('truncated', 'the file has no version field')
  if (found !== String(version)) throw new FormatError('bad-version', `unsupported file version ${found}`)
}

/**
 * Parses Java properties: `key=value`, `key: value` or `key value`, `#` and `!` comments, and backslash
 * escapes. Line continuations are not supported.
 */
function parseProperties(text: string): Map<string, string> {
  const properties = new Map<string, string>()
  for (const raw of text.split(/\r?\n/)) {
    const line = raw.trim()
    if (line === '' || line.startsWith('#') || line.startsWith('!')) continue
    const match = /^((?:\\.|[^\\=:\s])+)\s*[=:\s]\s*(.*)$/.exec(line)
    if (match === null) throw badLineError(line)
    properties.set(unescapeProperty(match[1]!), unescapeProperty(match[2]!))
  }
  return properties
}

function unescapeProperty(text: string): string {
  return text.replace(/\\(.)/g, '$1')
}

function escapeProperty(text: string): string {
  return text.replace(/[\\=:#!]/g, '\\$&')
}

/** Formats a timestamp as Java does, for example `Tue Nov 24 05:58:11 UTC 2026`. */
function formatJavaDate(ms: number): string {
  const [weekday, day, month, year, time] = new Date(ms).toUTCString().split(/,? /)
  return `${weekday} ${month} ${day} ${time} UTC ${year}`
}
