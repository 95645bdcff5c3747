import type { Environment, Timer } from '../../base/environment.ts'
import { type Frame, FrameError, OWN_KINDS } from './frame.ts'
import type { FrameConnection, FrameHandler } from './frame-connection.ts'
import { Handshake } from './handshake.ts'
import { PeerRequestError, PeerRequests, type RequestHandlers } from './peer-requests.ts'
import type { PeerSetting } from './peer-setting.ts'

/** Of a frame with a control part and nothing else. */
const GUEST_FRAME_BYTES_MAX = 1024 * 1024 + 1024
/** A guest that is here for longer is shown out. */
const GUEST_MS_MAX = 60_000

const NO_HANDLERS: RequestHandlers = { byName: new Map(), faulted() {} }

/** A connection for the requests of somebody who is no member of the cluster yet, as either side has it. */
export class GuestConnection implements FrameHandler {
  readonly requests: PeerRequests
  readonly #connection: FrameConnection
  readonly #timer: Timer
  readonly #ended: (error: Error | null) => void

  constructor(
    connection: FrameConnection,
    environment: Environment,
    handlers: RequestHandlers,
    ended: (error: Error | null) => void,
  ) {
    this.#connection = connection
    this.#ended = ended
    connection.widen(GUEST_FRAME_BYTES_MAX)
    connection.handler = this
    this.requests = new PeerRequests(connection, environment, handlers, null)
    this.#timer = environment.setTimer(GUEST_MS_MAX, () => this.close())
  }

  frame(frame: Frame): void {
    const { request, reply, failure } = OWN_KINDS
    if (frame.kind !== request && frame.kind !== reply && frame.kind !== failure)
      throw new FrameError(
        `unexpected frame type ${frame.kind} from a broker that is not connected as a cluster member`,
      )
    this.requests.take(frame)
  }

  relieved(): void {}

  closed(error: Error | null): void {
    this.close(error)
  }

  close(error: Error | null = null): void {
    this.#timer.cancel()
    this.#connection.close()
    this.requests.close()
    this.#ended(error)
  }
}

/** A request of somebody who is no member of the cluster yet, and where it goes. */
export interface GuestRequest {
  readonly host: string
  readonly port: number
  readonly name: string
  readonly body: unknown
  /** For the connection and the answer together. */
  readonly timeoutMs: number
}

/**
 * Makes a connection for one request, and closes it. Rejects with a PeerRequestError, or with a PeerRefusedError where one side does
 * not want the other.
 */
export async function requestAsGuest(setting: PeerSetting, request: GuestRequest): Promise<unknown> {
  const { network, environment, identity, secret } = setting
  const { host, port, name, body, timeoutMs } = request
  const endMs = environment.monotonicMs() + timeoutMs
  const leftMs = (): number => Math.max(1, endMs - environment.monotonicMs())
  const address = `${host}:${port}`
  const wire = await network.connect(host, port, timeoutMs).catch((error: Error) => {
    throw new PeerRequestError('unreachable', `cannot connect to a broker at ${address}: ${error.message}`)
  })
  return new Promise((resolve, reject) => {
    const handshake = new Handshake(wire, {
      environment,
      secret,
      own: identity,
      purpose: { channel: 'guest', link: 0 },
      judge: () => {},
      agreed: (connection) => {
        timer.cancel()
        const guest = new GuestConnection(connection, environment, NO_HANDLERS, () => {})
        guest.requests
          .ask(name, body, leftMs())
          .then(resolve, reject)
          .finally(() => guest.close())
      },
      failed: (error) => {
        timer.cancel()
        reject(error)
      },
    })
    const timer = environment.setTimer(leftMs(), () =>
      handshake.give(
        new PeerRequestError('timed-out', `timed out waiting for a broker at ${address} to respond`),
      ),
    )
  })
}
