import { LINK_REQUEST } from '../../../model/broker/link.ts'
import { nodeOfReplica } from '../../../raft/model/replica-id.ts'
import { METADATA_TOPIC } from '../../metadata/internal-topics.ts'
import type { LinkContext } from './link-context.ts'
import { LinkController } from './link-controller.ts'
import { LinkError } from './link-problem.ts'

type Operations = LinkController['operations']
type Reply = { readonly result: unknown } | { readonly problem: LinkError['type']; readonly message: string }

const TIMEOUT_MS = 300_000
const REPORT_TIMEOUT_MS = 2_000

/** Runs the operations on links on the controller, from any broker. */
export class LinkClient {
  readonly context: LinkContext
  readonly controller: LinkController

  constructor(context: LinkContext) {
    this.context = context
    this.controller = new LinkController(context)
  }

  /** @throws LinkError. After `unavailable`, the operation may have taken effect. */
  async call<Name extends keyof Operations>(
    operation: Name,
    request: Parameters<Operations[Name]>[0],
  ): Promise<Awaited<ReturnType<Operations[Name]>>> {
    const { registry, member } = this.context
    const { leader } = registry.privatePartition(METADATA_TOPIC)!.replica.consensus
    const json = JSON.stringify(request)
    const timeoutMs = operation === 'report' ? REPORT_TIMEOUT_MS : TIMEOUT_MS
    const text =
      member === null || leader === null || nodeOfReplica(leader) === registry.nodeId
        ? await this.serve(operation, json)
        : await member.peers
            .request(nodeOfReplica(leader), LINK_REQUEST, { operation, json }, timeoutMs)
            .catch(() => null)
    if (typeof text !== 'string')
      throw new LinkError('unavailable', 'the controller did not respond: try again')
    const reply = JSON.parse(text) as Reply
    if ('problem' in reply) throw new LinkError(reply.problem, reply.message)
    return reply.result as Awaited<ReturnType<Operations[Name]>>
  }

  /** Runs an operation if this broker is the controller, and resolves to the reply as JSON. */
  async serve(operation: string, json: string): Promise<string> {
    const { operations } = this.controller
    try {
      if (!this.context.metadata.isActiveController || !Object.hasOwn(operations, operation))
        throw new LinkError('unavailable', 'the cluster has no controller right now: try again')
      return JSON.stringify({ result: await operations[operation as keyof Operations](JSON.parse(json)) })
    } catch (error) {
      if (!(error instanceof LinkError)) throw error
      return JSON.stringify({ problem: error.type, message: error.message })
    }
  }
}
