import { ByteAccount } from '../../../base/byte-account.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Link } from '../../../model/broker/link.ts'
import { openSourceCluster, sourceErrorMessage } from '../source-cluster.ts'
import type { LinkContext } from './link-context.ts'
import { LinkError, sanitize } from './link-problem.ts'

/** Connections are replaced after this time, which bounds the client's caches of topics and coordinators. */
const LIFETIME_MS = 300_000
/** A topic or group whose broker is down must not use up the time of the others. */
export const ITEM_TIMEOUT_MS = 5_000
const BROKERS_MAX = 1_000
/** The memory for the responses of one `read`, which may send a request to every broker of the source. */
const MEMORY_BYTES_MAX = 256 * 1024 * 1024
const TIMED_OUT = Symbol('timed out')

/** The controller's connections to the source of one link. They are opened on demand and kept between uses. */
export class SourceSession {
  readonly #context: LinkContext
  readonly #memory = new ByteAccount(MEMORY_BYTES_MAX)
  /** The responses that the current `read` may still hold. It keeps no fetched records. */
  readonly #decoded = new ByteAccount(Number.POSITIVE_INFINITY, this.#memory)
  #open: { readonly cluster: Promise<Cluster>; readonly key: string; readonly untilMs: number } | null = null

  constructor(context: LinkContext) {
    this.#context = context
  }

  /**
   * Runs `read` with a client of the source. Any failure closes the client, which ends the requests of `read`.
   * @throws ClientError, or LinkError after `timeoutMs`
   */
  async read<Result>(
    link: Link,
    timeoutMs: number,
    read: (source: Cluster) => Promise<Result>,
  ): Promise<Result> {
    const { environment, keyring } = this.#context
    const key = JSON.stringify([link.bootstrap, link.sourceClusterId, link.tls, link.login])
    const nowMs = environment.monotonicMs()
    if (this.#open !== null && (this.#open.key !== key || this.#open.untilMs < nowMs)) this.close()
    this.#decoded.clear()
    this.#open ??= {
      cluster: openSourceCluster(link, keyring, this.#context, {
        memory: this.#memory,
        onDecoded: (api, bytes) => this.#decoded.add(api === 'Fetch' ? 0 : bytes),
      }),
      key,
      untilMs: nowMs + LIFETIME_MS,
    }
    try {
      const result = await withTimeout(
        environment,
        timeoutMs,
        this.#open.cluster.then(checkSize).then(read),
        TIMED_OUT,
      )
      if (result !== TIMED_OUT) return result as Result
      throw new LinkError(
        'conflict',
        `the source ${link.bootstrap.join(',')} did not respond within ${timeoutMs / 1000} s`,
      )
    } catch (error) {
      this.close()
      throw error
    }
  }

  close(): void {
    this.#open?.cluster.then(
      (cluster) => cluster.close(),
      () => {},
    )
    this.#open = null
  }
}

/** Rejects a source with so many brokers that a request to each would use up the file descriptors. */
export function checkSize(source: Cluster): Cluster {
  if (source.nodeIds.length <= BROKERS_MAX) return source
  throw new LinkError('conflict', `the source has more than ${BROKERS_MAX} brokers`)
}

/** Returns the message for a request to a link's source that has failed as a whole. */
export function unreadableSource(error: unknown): string {
  return sanitize(`cannot read the source: ${sourceErrorMessage(error)}`)
}
