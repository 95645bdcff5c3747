import { packr, TRANSPORT_FRAME_KINDS } from '../../src/broker/peers/frame.ts'
import { FrameWriter } from '../../src/broker/peers/frame-writer.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MemoryCluster } from '../support/brokers/memory-cluster.ts'
import { mutateValue } from './inter-broker-messages.ts'
import type { Random } from './random.ts'
import type { FuzzInputs, FuzzTarget } from './target.ts'

/** The cluster is replaced after this many iterations, because wrong values can leave it unusable. */
const RESTART_ITERATIONS = 40
const ITERATION_MS = 300

/** HTTP requests that make brokers call each other. */
const REQUESTS: readonly (readonly [method: string, path: string, body?: object])[] = [
  ['POST', 'topics', { name: 'other' }],
  ['DELETE', 'topics/other'],
  ['POST', 'topics/orders/records', { value: 'x' }],
  ['GET', 'topics/orders'],
  ['GET', 'cluster/health'],
  ['GET', 'groups'],
  ['PUT', 'locks/report', { owner: 'alice' }],
  ['GET', 'locks'],
  ['PUT', 'queues/mail', {}],
  ['POST', 'queues/mail/jobs', { payload: 1 }],
  ['POST', 'queues/mail/take', {}],
  ['GET', 'counters'],
  ['GET', 'webhooks'],
]

/**
 * Changes fields of the frames that the brokers of a running cluster exchange. Raft does not tolerate a member
 * that sends wrong values, so requests may fail. But no exception may escape and stop a broker.
 */
export class PeerTrafficTarget implements FuzzTarget {
  readonly name = 'peer-traffic'
  readonly weight = 2
  readonly isOptIn = true
  #cluster: MemoryCluster | null = null
  #iterations = 0

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    if (++this.#iterations % RESTART_ITERATIONS === 0) await this.close()
    if (this.#cluster === null) {
      this.#cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, BUILT_IN_SERVICES)
      await this.#cluster.createTopic('orders')
    }
    const [method, path, body] = random.pick(REQUESTS)
    const url = `${random.pick(this.#cluster.members).broker.httpUrl}/v1/${path}`
    let outcome = 'pending'
    const request = {
      method,
      ...(body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }),
    }
    fetch(url, request)
      .then((response) => {
        outcome = String(response.status)
        return response.body?.cancel()
      })
      .catch(() => {})
    await this.#cluster.pass(ITERATION_MS).finally(tamperWithFrames(random, inputs))
    return `${method} ${path} ${outcome}`
  }

  async close(): Promise<void> {
    const cluster = this.#cluster
    this.#cluster = null
    await cluster?.stop()
  }
}

/** Mutates some of the frames that this process sends, until the returned function is called. */
function tamperWithFrames(random: Random, inputs: FuzzInputs): () => void {
  const { add } = FrameWriter.prototype
  const mutate = (kind: number, encoded: Buffer): Buffer => {
    const changed = Buffer.from(packr.pack(mutateValue(random, packr.unpack(encoded))))
    inputs.set(`frame ${inputs.size} of kind ${kind}`, changed)
    return changed
  }
  FrameWriter.prototype.add = function (kind, header, pieces, onReleased) {
    const hasBody = kind === TRANSPORT_FRAME_KINDS.request || kind === TRANSPORT_FRAME_KINDS.response
    if (hasBody && random.chance(0.2)) {
      const message = packr.unpack(pieces[0] ?? header) as unknown[]
      const position = kind === TRANSPORT_FRAME_KINDS.request ? 2 : 1
      message[position] = packr.unpack(mutate(kind, packr.pack(message[position])))
      add.call(this, kind, packr.pack([]), [packr.pack(message)], onReleased)
    } else add.call(this, kind, random.chance(0.01) ? mutate(kind, header) : header, pieces, onReleased)
  }
  return () => {
    FrameWriter.prototype.add = add
  }
}
