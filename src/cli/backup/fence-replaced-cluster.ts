import type { PromotedError } from '../../backup/repository/promotion.ts'
import { sleep } from '../../base/timing.ts'
import { CliError } from '../common/cli-error.ts'
import { BrokerHttpClient, type HttpOptions } from '../common/http/broker-http-client.ts'
import { hasHttpStatus } from '../common/http/broker-http-error.ts'
import type { Io } from '../common/io/io.ts'

const RETRY_DELAY_MS = 1_000
/** The status with which a cluster rejects a fence that is meant for another cluster. */
const OTHER_CLUSTER = 409

/**
 * Fences the cluster that a promoted standby has replaced, and returns the error with which the command ends.
 * If `retryUntil` is given, retries until that signal aborts.
 */
export async function fenceReplacedCluster(
  io: Io,
  options: HttpOptions,
  { message, promotion }: PromotedError,
  retryUntil?: AbortSignal,
): Promise<CliError> {
  const { oldClusterId, newClusterId } = promotion
  const body = { reason: `replaced by cluster ${newClusterId}`.slice(0, 200), cluster_id: oldClusterId }
  for (let logged = ''; ; await sleep(io.environment, RETRY_DELAY_MS, retryUntil)) {
    try {
      await new BrokerHttpClient(io, options).PUT('/v1/backups/fence', { body })
      return new CliError(`fenced cluster ${oldClusterId}: ${message}`)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      // The address may already lead to the new cluster.
      if (hasHttpStatus(error, OTHER_CLUSTER)) return new CliError(message)
      const failure = `failed to fence cluster ${oldClusterId}, which may still accept writes (${error.message}): ${message}`
      if (retryUntil?.aborted !== false) return new CliError(failure)
      if (failure !== logged) io.log(failure)
      logged = failure
    }
  }
}
