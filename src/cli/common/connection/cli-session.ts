import {
  ClientError,
  ConnectionError,
  InvalidOperationError,
  KafkaError,
  SecurityError,
  TimeoutError,
} from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { parseBootstrap } from '../../../kafka-client/connection/address.ts'
import { StallTracker } from '../../../kafka-client/connection/stall-tracker.ts'
import { CLI_CLIENT_ID } from '../../../model/broker/link.ts'
import {
  CliError,
  EXIT_FAILED,
  EXIT_NOT_FOUND,
  EXIT_UNREACHABLE,
  EXIT_USAGE,
  NOT_FOUND_ERRORS,
  usageError,
} from '../cli-error.ts'
import type { CommandContext } from '../command-context.ts'
import type { Io } from '../io/io.ts'
import { formatJson } from '../io/json-output.ts'
import { BOOTSTRAP_ENV, loadCommandConfig, securityHint } from './command-config.ts'
import { reportWaitReasons } from './report-wait-reasons.ts'

export const BOOTSTRAP_DEFAULT = '127.0.0.1:9092'
const KAFKA_PORT = 9092

/** The context of a CLI command that is connected to a cluster over the Kafka protocol. */
export interface CliSession extends CommandContext {
  readonly cluster: Cluster
}

/** The global `--bootstrap` and `--json` options. */
export interface GlobalOptions {
  readonly bootstrap?: string
  readonly json?: boolean
}

/** Connects to the cluster, runs `action` and disconnects. Adds name suggestions to "not found" errors. */
export async function withSession<Result>(
  context: CommandContext,
  action: (session: CliSession) => Promise<Result>,
): Promise<Result> {
  const { io, json } = context
  const waitReasons = new StallTracker(io.environment)
  const stopReporting = reportWaitReasons(io, json, waitReasons)
  try {
    const cluster = await openCluster(io, waitReasons)
    try {
      return await action({ ...context, cluster })
    } catch (error) {
      const { withNameSuggestions } = await import('../names/name-suggestions.ts')
      throw await withNameSuggestions(cluster, error)
    } finally {
      cluster.close()
    }
  } finally {
    stopReporting()
  }
}

/** Prints a CliError, ClientError or URIError on stderr and returns its exit code. Rethrows other errors. */
export function printError(io: Io, json: boolean, error: unknown): number {
  if (error instanceof URIError) return printError(io, json, usageError(error.message))
  if (!(error instanceof CliError || error instanceof ClientError)) throw error
  const exitCode = exitCodeForError(error)
  const code = error instanceof KafkaError ? error.name : undefined
  if (json) io.log(formatJson({ error: error.message, code, exit_code: exitCode }))
  else io.log(`${io.stderrColour ? '\x1b[31merror:\x1b[39m' : 'error:'} ${error.message}`)
  return exitCode
}

function exitCodeForError(error: CliError | ClientError): number {
  if (error instanceof CliError) return error.exitCode
  if (error instanceof KafkaError && NOT_FOUND_ERRORS.has(error.name)) return EXIT_NOT_FOUND
  if (error instanceof ConnectionError || error instanceof TimeoutError) return EXIT_UNREACHABLE
  if (error instanceof InvalidOperationError) return EXIT_USAGE
  return EXIT_FAILED
}

/**
 * Connects to the brokers from `--bootstrap`, MILLRACE_BOOTSTRAP, the command config file or the default, in
 * that order of precedence.
 * @throws CliError or ClientError if the settings are invalid or the connection fails
 */
export async function openCluster(io: Io, waitReasons = new StallTracker(io.environment)): Promise<Cluster> {
  const config = loadCommandConfig(io)
  const text = io.variables[BOOTSTRAP_ENV] ?? config.bootstrap ?? BOOTSTRAP_DEFAULT
  const bootstrap = parseBootstrap(text, KAFKA_PORT)
  if (bootstrap === null)
    throw usageError(`invalid bootstrap address '${text}': expected HOST:PORT, or a comma-separated list`)
  // `millrace start` loads this file too, and needs no Kafka client.
  const { Cluster } = await import('../../../kafka-client/cluster.ts')
  try {
    return await Cluster.open({
      bootstrap,
      environment: io.environment,
      clientId: CLI_CLIENT_ID,
      stalls: waitReasons,
      ...config.security,
    })
  } catch (error) {
    if (!(error instanceof ConnectionError || error instanceof TimeoutError)) throw error
    const hint =
      error instanceof SecurityError
        ? securityHint(io, 'security.protocol, ssl.truststore.location and sasl.mechanism')
        : "start a broker with 'millrace start', or pass its address with --bootstrap HOST:PORT"
    throw new CliError(`cannot reach a broker: ${error.message} (${hint})`, EXIT_UNREACHABLE)
  }
}
