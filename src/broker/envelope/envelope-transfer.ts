import { AssertionError } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import {
  ANONYMOUS,
  BROKER_PRINCIPAL,
  type Caller,
  type Principal,
} from '../../model/security/access-control.ts'
import { API_TABLE } from '../../protocol/api.ts'
import { createApiKeyScope } from '../../security/api-keys/key-scope.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestRejection, type RequesterConnection } from '../peers/peer-requests.ts'
import {
  CHUNK_BYTES,
  ENVELOPE_REPLY,
  ENVELOPE_REQUEST,
  type EnvelopeStart,
  type EnvelopeStep,
} from './envelope-schema.ts'

const TRANSFER_TIMEOUT_MS = 60_000
/** The limit for the requests and responses that a broker holds for other brokers. */
const HELD_BYTES_MAX = 128 * 1024 * 1024
/** A transfer cannot start or grow while the user's other transfers hold this much. */
const USER_HELD_BYTES_MAX = HELD_BYTES_MAX / 4
const EMPTY = Buffer.alloc(0)

let lastTransferId = 0

/** Runs a Kafka request on another broker as `caller`, and resolves to the response. */
export async function forwardEnvelope(
  peers: Pick<PeerNetwork, 'request'>,
  nodeId: number,
  { principal, clientHost }: Caller,
  request: Buffer,
  aborted: AbortSignal,
): Promise<Buffer> {
  const id = ++lastTransferId
  const send = (step: EnvelopeStep) =>
    peers.request(nodeId, ENVELOPE_REQUEST, step, TRANSFER_TIMEOUT_MS, `admin ${principal.name}`)
  const cancel = () => void send({ kind: 'cancel', id, chunk: EMPTY }).catch(() => {})
  const user = principal === ANONYMOUS ? null : principal.name
  const scope = principal.scope && { rules: principal.scope.rules }
  const actor = principal === BROKER_PRINCIPAL ? 'broker' : 'client'
  const start = { kind: 'start', user, actor, clientHost, scope, size: request.length } as const
  let response: Buffer | undefined
  aborted.addEventListener('abort', cancel)
  try {
    for (let sentBytes = 0, receivedBytes = 0; receivedBytes !== response?.length; ) {
      const chunk = request.subarray(sentBytes, sentBytes + CHUNK_BYTES)
      const reply = await send(sentBytes === 0 ? { ...start, id, chunk } : { kind: 'next', id, chunk })
      sentBytes += chunk.length
      if (sentBytes < request.length) continue
      if (!ENVELOPE_REPLY(reply) || reply.size > HELD_BYTES_MAX)
        throw new Error(`broker ${nodeId} sent a malformed response`)
      response ??= Buffer.allocUnsafe(reply.size)
      receivedBytes += reply.chunk.copy(response, receivedBytes)
    }
    return response
  } finally {
    aborted.removeEventListener('abort', cancel)
  }
}

/** The requests that a broker may send with its own permissions: those that measure consumer lag. */
const LAG_APIS = [
  'ListGroups',
  'DescribeGroups',
  'ConsumerGroupDescribe',
  'ShareGroupDescribe',
  'StreamsGroupDescribe',
  'DescribeShareGroupOffsets',
  'OffsetFetch',
  'ListOffsets',
] as const

function brokerPrincipalFor(request: Buffer): Principal {
  return request.length >= 2 && LAG_APIS.some((api) => API_TABLE[api].key === request.readInt16BE())
    ? BROKER_PRINCIPAL
    : { name: BROKER_PRINCIPAL.name, scope: createApiKeyScope([]) }
}

type Dispatch = (caller: Caller, request: Buffer, aborted: AbortSignal) => Promise<Buffer>

interface Transfer {
  readonly caller: Caller
  readonly ended: AbortController
  /** The forwarded Kafka request until it has been handled, and then its response. */
  frame: Buffer
  /** The bytes of `frame` that have been transferred. */
  position: number
}

/**
 * Reassembles the Kafka requests that other brokers forward in chunks, runs them, and returns their responses
 * in chunks.
 */
export class EnvelopeReceiver {
  readonly #environment: Environment
  readonly #dispatch: Dispatch
  readonly #transfers = new WeakMap<RequesterConnection, Map<number, Transfer>>()
  readonly #memory = new MemoryPool(fixedLimits(HELD_BYTES_MAX))

  constructor(environment: Environment, dispatch: Dispatch) {
    this.#environment = environment
    this.#dispatch = dispatch
  }

  /**
   * Handles one message in the chunked transfer of a forwarded Kafka request or its response. Any failure
   * ends the transfer.
   */
  async handle(step: EnvelopeStep, peer: RequesterConnection): Promise<unknown> {
    const transfer = step.kind === 'start' ? this.#start(step, peer) : this.#transfers.get(peer)?.get(step.id)
    try {
      if (transfer === undefined || step.kind === 'cancel') throw new Error('the request was cancelled')
      if (step.chunk.length > 0) {
        transfer.position += step.chunk.copy(transfer.frame, transfer.position)
        if (transfer.position < transfer.frame.length) return null
        await this.#run(transfer)
      }
      const chunk = transfer.frame.subarray(transfer.position, transfer.position + CHUNK_BYTES)
      transfer.position += chunk.length
      if (transfer.position === transfer.frame.length) transfer.ended.abort('complete')
      return { size: transfer.frame.length, chunk }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      transfer?.ended.abort()
      throw new PeerRequestRejection('failed', (error as Error).message)
    }
  }

  #start(
    { id, user, actor, clientHost, scope, size, chunk }: EnvelopeStart,
    peer: RequesterConnection,
  ): Transfer {
    const client = user === null ? ANONYMOUS : { name: user, scope: scope && createApiKeyScope(scope.rules) }
    const principal = actor === 'broker' ? brokerPrincipalFor(chunk) : client
    this.#resize(principal, 0, size)
    const ended = new AbortController()
    const transfer = { caller: { principal, clientHost }, ended, frame: Buffer.alloc(size), position: 0 }
    const transfers = this.#transfers.get(peer) ?? new Map<number, Transfer>()
    this.#transfers.set(peer, transfers.set(id, transfer))
    const timer = this.#environment.setTimer(TRANSFER_TIMEOUT_MS, () => ended.abort())
    const unsubscribe = peer.onClose(() => ended.abort())
    ended.signal.addEventListener('abort', () => {
      timer.cancel()
      unsubscribe()
      transfers.delete(id)
      this.#resize(principal, transfer.frame.length, 0)
    })
    return transfer
  }

  async #run(transfer: Transfer): Promise<void> {
    const { caller, frame, ended } = transfer
    const response = await this.#dispatch(caller, frame, ended.signal)
    ended.signal.throwIfAborted()
    this.#resize(caller.principal, frame.length, response.length)
    transfer.frame = response
    transfer.position = 0
  }

  /** Accounts for a change in the size of one transfer. Throws if it grows beyond a limit. */
  #resize({ name }: Principal, oldBytes: number, newBytes: number): void {
    const bytes = newBytes - oldBytes
    const account = this.#memory.of(name)
    if (bytes > 0 && (!account.fits(bytes) || account.usedBytes - oldBytes >= USER_HELD_BYTES_MAX))
      throw new PeerRequestRejection(
        'overloaded',
        'the memory limit for forwarded requests was reached: retry shortly',
      )
    account.add(bytes)
  }
}
