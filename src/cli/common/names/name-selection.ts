import { messageOf } from '../../../base/errors.ts'
import type { TopicSelection } from '../../../kafka-client/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../cli-error.ts'

/**
 * Returns the candidates that fully match at least one regular expression, in their original order.
 * @throws CliError if nothing matches. `noun` names the resource type in the message.
 */
export function matchingNames(
  expressions: readonly string[],
  candidates: readonly string[],
  noun: string,
): string[] {
  const patterns = expressions.map(compileAnchored)
  const names = candidates.filter((name) => patterns.some((pattern) => pattern.test(name)))
  if (names.length > 0) return names
  throw new CliError(`no ${noun} matches ${expressions.join(' or ')}`, EXIT_NOT_FOUND)
}

function compileAnchored(text: string): RegExp {
  try {
    return new RegExp(`^(?:${text})$`)
  } catch (error) {
    throw usageError(messageOf(error))
  }
}

/**
 * Parses `orders` or `orders:0,1,2`, the syntax of the Kafka tools and rpk.
 * @throws CliError if the text is invalid
 */
export function parseTopicSelection(text: string): TopicSelection {
  const [topic = '', list, ...rest] = text.split(':')
  if (
    topic === '' ||
    rest.length > 0 ||
    list === '' ||
    (list !== undefined && !/^\d{1,9}(,\d{1,9})*$/.test(list))
  )
    throw usageError(`invalid --topic '${text}': expected NAME or NAME:PARTITION,PARTITION`)
  return { topic, partitions: list === undefined ? null : list.split(',').map(Number) }
}

/**
 * Parses repeated `--topic` options. Returns null if there are none.
 * @throws CliError if a value is invalid, or if `partition` is given without exactly one topic
 */
export function parseTopicSelections(
  texts: readonly string[] | undefined,
  partition: number | undefined,
): TopicSelection[] | null {
  if (partition !== undefined && texts?.length !== 1)
    throw usageError('--partition requires exactly one --topic')
  const selections = texts?.map(parseTopicSelection) ?? null
  if (partition === undefined || selections === null) return selections
  return selections.map(({ topic, partitions }) => ({
    topic,
    partitions: [...(partitions ?? []), partition],
  }))
}
