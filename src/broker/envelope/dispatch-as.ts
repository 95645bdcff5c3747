import type { ByteBudget } from '../../base/byte-budget.ts'
import { readByteSource, releaseSource } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { Caller } from '../../model/security/access-control.ts'
import type { ConnectionInfo } from '../net/handler.ts'
import { KafkaExchange } from '../net/kafka-exchange.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'

const SIZE_BYTES = 4

interface DispatchTarget {
  readonly dispatcher: RequestDispatcher
  readonly environment: Environment
  /** The Kafka listener whose advertised addresses appear in responses. */
  readonly address: Pick<ConnectionInfo, 'listenerName' | 'localHost' | 'localPort'>
  /** The request memory budget of the Kafka listeners. */
  readonly budget: ByteBudget | undefined
  /** Limits the responses that are being read from the log into memory. */
  readonly reading: ByteBudget
}

/**
 * Runs one Kafka request on this broker as `caller`, and resolves to the response. Frames have no size prefix.
 * Rejects if the broker would have closed a client's connection.
 */
export async function dispatchAs(
  { dispatcher, environment, address, budget, reading }: DispatchTarget,
  caller: Caller,
  request: Buffer,
  aborted: AbortSignal,
): Promise<Buffer> {
  const info = connectionOf(caller, address, aborted)
  const exchange = await new Promise<KafkaExchange>((onSettled, onInternalError) => {
    const started = new KafkaExchange(
      {
        info,
        onSettled,
        onInternalError,
        onCharged: (_, bytes) => budget?.charge(bytes),
        tryPark: () => true,
        onFinished() {},
      },
      0,
      null,
    )
    started.charge(request.length)
    dispatcher.dispatch(started, request)
  })
  budget?.release(exchange.leasedBytes)
  // There is no connection to mute, so a quota delays the response instead.
  if (exchange.muteMs > 0) await sleep(environment, exchange.muteMs, aborted)
  if (exchange.outcome === 'close' || aborted.aborted) {
    releaseSource(exchange)
    throw new Error('the broker did not complete the request: see its log')
  }
  return reading.run(exchange.byteLength, async () => (await readByteSource(exchange)).subarray(SIZE_BYTES))
}

function connectionOf(
  { principal, clientHost }: Caller,
  address: DispatchTarget['address'],
  aborted: AbortSignal,
): ConnectionInfo {
  return {
    ...address,
    id: 0,
    originListener: 'HTTP',
    principal,
    clientHost,
    clientPort: 0,
    // Prevents the caller from obtaining a delegation token, which could outlive its own credentials.
    isTokenAuthenticated: true,
    session: { expiresAtMs: Number.POSITIVE_INFINITY, isRevoked: principal.isRevoked },
    clientSoftwareName: 'unknown',
    clientSoftwareVersion: 'unknown',
    get closed() {
      return aborted.aborted
    },
    onClose(callback) {
      let isSubscribed = true
      const listener = () => isSubscribed && callback()
      if (aborted.aborted) queueMicrotask(listener)
      else aborted.addEventListener('abort', listener)
      return () => {
        isSubscribed = false
        aborted.removeEventListener('abort', listener)
      }
    },
  }
}
