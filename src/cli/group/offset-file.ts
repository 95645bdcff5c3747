import { nonBlankLines } from '../../base/text.ts'
import type { PartitionOffset } from '../../kafka-client/topic-partition.ts'
import { CliError } from '../common/cli-error.ts'

/** Formats offsets as `TOPIC PARTITION OFFSET` lines, which `parseOffsetFile` reads. */
export function formatOffsetFile(offsets: readonly PartitionOffset[]): string {
  return offsets.map(({ topic, partition, offset }) => `${topic} ${partition} ${offset}\n`).join('')
}

/**
 * Parses `TOPIC PARTITION OFFSET` lines. Fields are separated by spaces, tabs or commas (as in exports from
 * Kafka's tools). Skips empty lines and `#` comments.
 * @throws CliError with the line number if a line is invalid
 */
export function parseOffsetFile(text: string, path: string): PartitionOffset[] {
  return nonBlankLines(text).flatMap(({ text: line, number }) => {
    const trimmed = line.trim()
    if (trimmed.startsWith('#')) return []
    const [, topic, partition, offset] = /^"?([^\s,"]+)"?[\s,]+(\d{1,9})[\s,]+(\d{1,15})$/.exec(trimmed) ?? []
    if (topic === undefined)
      throw new CliError(`invalid line ${number} in ${path}: expected TOPIC PARTITION OFFSET`)
    return [{ topic, partition: Number(partition), offset: Number(offset) }]
  })
}
