import { listTopics } from '../../../kafka-client/admin/topic-admin.ts'
import { isKafkaError } from '../../../kafka-client/client-error.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../cli-error.ts'
import { type CliSession, printError } from '../connection/cli-session.ts'
import { matchingNames } from './name-selection.ts'
import { withNameSuggestions } from './name-suggestions.ts'

/** The help text of `--regex`. */
export const REGEX_HELP = 'treat names as regular expressions that must match the whole name'

/**
 * Returns the topics that the arguments select. With `--regex`, the arguments are patterns, which never match
 * internal topics.
 */
export async function resolveTopicNames(
  { cluster }: CliSession,
  args: readonly string[],
  options: { regex?: boolean },
): Promise<string[]> {
  if (options.regex !== true) return [...args]
  return matchingNames(args, await listUserTopics(cluster), 'topic')
}

/** Returns the names of all topics that are not internal. */
export async function listUserTopics(cluster: CliSession['cluster']): Promise<string[]> {
  return (await listTopics(cluster)).filter(({ internal }) => !internal).map(({ name }) => name)
}

/**
 * Runs `action` for each name in order. Reports Kafka errors and continues with the next name. Returns the
 * exit code, in which other failures take precedence over "not found".
 */
export async function forEachName(
  { io, json, cluster }: CliSession,
  names: readonly string[],
  action: (name: string, index: number) => Promise<void>,
): Promise<number> {
  let exitCode = EXIT_OK
  for (const [index, name] of names.entries()) {
    try {
      await action(name, index)
    } catch (error) {
      if (!isKafkaError(error)) throw error
      const errorExitCode = printError(io, json, await withNameSuggestions(cluster, error))
      if (exitCode === EXIT_OK || errorExitCode !== EXIT_NOT_FOUND) exitCode = errorExitCode
    }
  }
  return exitCode
}

/**
 * Throws CliError if the cluster has no broker with this ID, so that a command fails at once instead of
 * waiting for that broker.
 */
export function checkBrokerExists(brokerIds: readonly number[], id: number): void {
  if (!brokerIds.includes(id))
    throw new CliError(
      `broker ${id} does not exist (broker IDs in this cluster: ${brokerIds.join(', ')})`,
      EXIT_NOT_FOUND,
    )
}
