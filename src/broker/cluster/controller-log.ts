import { bytesOf } from '../../base/byte-source.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import type { Partition } from '../partition/partition.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError } from '../peers/peer-requests.ts'
import { objectOf, whole } from '../peers/shapes.ts'

const REQUEST = 'read-metadata-log'
const REQUEST_MS_MAX = 1000
const READ_BYTES = 256 * 1024

/** Committed batches of the metadata log. `bytes` is empty at the end of the log. */
interface LogSlice {
  /** The requested offset, or the log start offset if that is higher. */
  readonly fromOffset: number
  readonly endOffset: number
  readonly bytes: Buffer
}

const isSlice = objectOf<LogSlice>({
  fromOffset: whole(0),
  endOffset: whole(0),
  bytes: (value) => Buffer.isBuffer(value),
})

/** Reads the metadata log on the controller without storing it, and serves such reads for other brokers. */
export class ControllerLog {
  readonly #partition: Partition
  readonly #peers: PeerNetwork

  constructor(partition: Partition, peers: PeerNetwork) {
    this.#partition = partition
    this.#peers = peers
    peers.serve(REQUEST, whole(-1), (offset) => this.#readHere(offset))
  }

  /** Reads from `offset`; -1 is before the start of any log. Resolves to null if no controller responds. */
  async read(offset: number): Promise<LogSlice | null> {
    const { leader, self } = this.#partition.replica.consensus
    if (leader === null || leader === self) return null
    try {
      const response = await this.#peers.request(nodeOfReplica(leader), REQUEST, offset, REQUEST_MS_MAX)
      return isSlice(response) ? response : null
    } catch (error) {
      if (error instanceof PeerRequestError) return null
      throw error
    }
  }

  /** Only a leader is sure to have committed the whole checkpoint with which its log starts. */
  async #readHere(offset: number): Promise<LogSlice | null> {
    const { log, replica } = this.#partition
    if (!replica.isLed) return null
    const fromOffset = Math.max(offset, log.startOffset)
    if (fromOffset >= replica.highWatermark)
      return { fromOffset, endOffset: fromOffset, bytes: Buffer.alloc(0) }
    const { errorCode, source, endOffset } = await this.#partition.read(
      fromOffset,
      READ_BYTES,
      'uncommitted',
      true,
    )
    const bytes = await bytesOf(source)
    return errorCode === 0 && bytes.length > 0 ? { fromOffset, endOffset, bytes } : null
  }
}
