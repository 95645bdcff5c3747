import type { Environment } from '../../base/environment.ts'
import { anyValue, integerInRange, objectOf } from '../../base/peer-schemas.ts'
import { sleep } from '../../base/timing.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import type { MetadataCommand } from '../metadata/metadata-command.ts'
import type { ControllerClient, ControllerResult, MetadataNode } from '../metadata/metadata-node.ts'
import type { Consensus } from '../partition/consensus.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import { PeerRequestError, PeerRequestRejection } from '../peers/peer-requests.ts'
import { isMetadataCommand } from './metadata-command-schema.ts'
import { decodeOutcome, encodeOutcome, isOutcomeOf } from './metadata-outcome-codec.ts'

const REQUEST = 'metadata'
const REQUEST_MS_MAX = 30_000
/**
 * The interval at which a command that no controller accepts is retried, until `RETRY_TIMEOUT_MS` has passed.
 */
const RETRY_MS = 50
const RETRY_TIMEOUT_MS = 10_000
const APPLIED_REQUEST = 'metadata-applied'
/**
 * How long to wait for another broker to apply a metadata change. A slower broker is hung, or behind an
 * undetected network partition.
 */
const APPLY_WAIT_MS_MAX = 500
const UNAVAILABLE = { rejected: 'unavailable' } as const

type QuorumView = Pick<Consensus, 'leader' | 'self' | 'voters' | 'hasFailed'>

/** Forwards metadata commands over the peer network when another broker is the controller. */
export class PeerControllerClient implements ControllerClient {
  readonly #peers: PeerNetwork
  readonly #environment: Environment
  readonly #replica: QuorumView

  constructor(peers: PeerNetwork, environment: Environment, replica: QuorumView) {
    this.#peers = peers
    this.#environment = environment
    this.#replica = replica
  }

  get voters(): readonly ReplicaId[] {
    const { current, old } = this.#replica.voters
    return old === null ? current : [...current, ...old]
  }

  get canReachQuorum(): boolean {
    const { self, leader, voters } = this.#replica
    const isConnected = (replica: ReplicaId) => this.#peers.isConnected(nodeOfReplica(replica))
    if (leader !== null && isConnected(leader)) return true
    return (
      2 * voters.current.filter((voter) => voter === self || isConnected(voter)).length >
      voters.current.length
    )
  }

  /** Serves other brokers' forwarded metadata commands, and their requests to wait for a metadata offset. */
  serve(metadata: MetadataNode): void {
    this.#peers.serve(REQUEST, isMetadataCommand, async (command) => {
      const result = await metadata.submitLocal(command)
      if (result === null) throw new PeerRequestRejection('not-leader', 'this broker is not the controller')
      if ('rejected' in result)
        throw new PeerRequestRejection(result.rejected, 'cluster metadata is temporarily read-only')
      return { ...result, outcome: encodeOutcome(result.outcome) }
    })
    this.#peers.serve(APPLIED_REQUEST, integerInRange(0), (endOffset) =>
      metadata.waitUntilApplied(endOffset, APPLY_WAIT_MS_MAX),
    )
  }

  async waitUntilAppliedBy(nodes: readonly number[], endOffset: number): Promise<void> {
    const connected = nodes.filter((node) => this.#peers.isConnected(node))
    await Promise.all(
      connected.map((node) => tryRequest(this.#peers, node, APPLIED_REQUEST, endOffset, APPLY_WAIT_MS_MAX)),
    )
  }

  async submit(command: MetadataCommand): Promise<ControllerResult | typeof UNAVAILABLE | null> {
    const deadlineMs = this.#environment.monotonicMs() + RETRY_TIMEOUT_MS
    while (this.#environment.monotonicMs() < deadlineMs && !this.#replica.hasFailed) {
      const { leader, self } = this.#replica
      try {
        if (leader !== null && leader !== self) return await this.#forward(nodeOfReplica(leader), command)
      } catch (error) {
        if (!(error instanceof PeerRequestError)) throw error
        if (isOutcomeUnknown(error)) return UNAVAILABLE
      }
      await sleep(this.#environment, RETRY_MS)
      if (leader === self) return null
    }
    return UNAVAILABLE
  }

  async #forward(node: number, command: MetadataCommand): Promise<ControllerResult> {
    const response = await this.#peers.request(node, REQUEST, command, REQUEST_MS_MAX)
    if (!isResponse(response) || !isOutcomeOf(command, response.outcome))
      throw new PeerRequestError(
        'rejected',
        'the controller sent an invalid response to a metadata change',
        'invalid-response',
      )
    return { outcome: decodeOutcome(response.outcome), endOffset: response.endOffset }
  }
}

const isResponse = objectOf({ outcome: anyValue, endOffset: integerInRange(0) })

/** Whether the controller may have executed the command despite the error. */
function isOutcomeUnknown({ failure, rejection }: PeerRequestError): boolean {
  if (failure === 'rejected') return rejection !== 'not-leader' && rejection !== 'loading'
  return failure !== 'unreachable' && failure !== 'overloaded'
}
