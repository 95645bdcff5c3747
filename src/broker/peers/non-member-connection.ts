import type { Environment, Timer } from '../../base/environment.ts'
import { type Frame, FrameError, TRANSPORT_FRAME_KINDS } from './frame.ts'
import type { FrameConnection, FrameHandler } from './frame-connection.ts'
import type { PeerContext } from './hello.ts'
import { PeerHandshake } from './peer-handshake.ts'
import { PeerRequestError, type PeerRequestHandlers, PeerRequests } from './peer-requests.ts'

/**
 * The frame size limit for a broker that has not joined the cluster: a 1 MiB request or response body plus
 * framing.
 */
const FRAME_BYTES_MAX = 1024 * 1024 + 1024
/** A non-member connection is closed after this time. */
const LIFETIME_MS_MAX = 60_000

const NO_HANDLERS: PeerRequestHandlers = { byName: new Map(), onError() {} }

/**
 * Either end of a short-lived connection that carries the requests of a broker that has not joined the
 * cluster yet.
 */
export class NonMemberConnection implements FrameHandler {
  readonly requests: PeerRequests
  readonly #connection: FrameConnection
  readonly #timer: Timer
  readonly #onEnded: (error: Error | null) => void

  constructor(
    connection: FrameConnection,
    environment: Environment,
    handlers: PeerRequestHandlers,
    onEnded: (error: Error | null) => void,
  ) {
    this.#connection = connection
    this.#onEnded = onEnded
    connection.raiseFrameLimit(FRAME_BYTES_MAX)
    connection.handler = this
    this.requests = new PeerRequests(connection, environment, handlers, null)
    this.#timer = environment.setTimer(LIFETIME_MS_MAX, () => this.close())
  }

  onFrame(frame: Frame): void {
    const { request, response, failure } = TRANSPORT_FRAME_KINDS
    if (frame.kind !== request && frame.kind !== response && frame.kind !== failure)
      throw new FrameError(
        `unexpected frame type ${frame.kind} from a broker that is not connected as a cluster member`,
      )
    this.requests.handleFrame(frame)
  }

  onWritten(): void {}

  onClosed(error: Error | null): void {
    this.close(error)
  }

  close(error: Error | null = null): void {
    this.#timer.cancel()
    this.#connection.close()
    this.requests.close()
    this.#onEnded(error)
  }
}

/** A request from a broker that has not joined the cluster yet, with the address to send it to. */
export interface NonMemberRequest {
  readonly host: string
  readonly port: number
  readonly name: string
  readonly body: unknown
  /** The total timeout for connecting and receiving the response. */
  readonly timeoutMs: number
}

/**
 * Sends one request over a temporary connection, without being a cluster member. Rejects with a
 * PeerRequestError, or with a PeerRejectedError if either side rejects the handshake.
 */
export async function requestAsNonMember(context: PeerContext, request: NonMemberRequest): Promise<unknown> {
  const { network, environment } = context
  const { host, port, name, body, timeoutMs } = request
  const deadlineMs = environment.monotonicMs() + timeoutMs
  const remainingMs = (): number => Math.max(1, deadlineMs - environment.monotonicMs())
  const address = `${host}:${port}`
  const wire = await network.connect(host, port, timeoutMs).catch((error: Error) => {
    throw new PeerRequestError('unreachable', `cannot connect to a broker at ${address}: ${error.message}`)
  })
  return new Promise((resolve, reject) => {
    const handshake = new PeerHandshake(wire, {
      context,
      purpose: { channel: 'non-member', pairId: 0 },
      validate: () => {},
      onComplete: (connection) => {
        timer.cancel()
        const nonMember = new NonMemberConnection(connection, environment, NO_HANDLERS, () => {})
        nonMember.requests
          .request(name, body, remainingMs())
          .then(resolve, reject)
          .finally(() => nonMember.close())
      },
      onFailed: (error) => {
        timer.cancel()
        reject(error)
      },
    })
    const timer = environment.setTimer(remainingMs(), () =>
      handshake.abort(
        new PeerRequestError('timed-out', `timed out waiting for a broker at ${address} to respond`),
      ),
    )
  })
}
