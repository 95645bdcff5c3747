import { nonBlankLines } from '../../base/text.ts'
import type { PartitionOffset } from '../../kafka-client/topic-partition.ts'
import { CliError } from '../common/cli-error.ts'

/** Formats offsets as `TOPIC PARTITION OFFSET` lines, which `parseOffsetFile` reads. */
export function formatOffsetFile(offsets: readonly PartitionOffset[]): string {
  return offsets.map(({ topic, partition, offset }) => `${topic} ${partition} ${offset}\n`).join('')
}

/**
 * Parses `TOPIC PARTITION OFFSET` lines. Fields are separated by spaces, tabs, commas, semicolons or bars, and may
 * be quoted, as Kafka's tools, Excel and psql export them. Skips empty lines and `#` comments.
 * @throws CliError with the line number if a line is invalid
 */
export function parseOffsetFile(text: string, path: string): PartitionOffset[] {
  return nonBlankLines(text).flatMap(({ text: line, number }) => {
    const fields = line.replace(/[\s,;|"]+/g, ' ').trim()
    if (fields === '' || fields.startsWith('#')) return []
    const [, topic, partition, offset] = /^(\S+) (\d{1,9}) (\d{1,15})$/.exec(fields) ?? []
    if (topic === undefined)
      throw new CliError(`invalid line ${number} in ${path}: expected TOPIC PARTITION OFFSET`)
    return [{ topic, partition: Number(partition), offset: Number(offset) }]
  })
}
