import { groupBy } from '../../../base/collections.ts'
import type { Int64 } from '../../../base/int64.ts'
import type { RespCall } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, isErrorReply, type Reply, respError } from '../../../endpoint/resp-reply.ts'
import type { Principal } from '../../../model/security/access-control.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { respRejections } from '../../../state-machine/service/requests/rejection-messages.ts'
import {
  type CounterChange,
  type CounterChangeError,
  type CounterChangeResult,
  changeWeight,
} from '../state/counter-change-batch.ts'
import type { CounterPort, ReplyWith } from '../state/counter-command.ts'
import { CounterKeyParser, type ParsedCounterKey } from './counter-key-parser.ts'

/** The Redis error for an argument that is not an integer. */
export const NOT_AN_INTEGER_ERROR = respError('ERR value is not an integer or out of range')

const OVERFLOW_ERROR = respError('ERR increment or decrement would overflow')

const NOT_FOUND: CounterChangeError = { error: 'not-found' }

const REJECTIONS = respRejections('counters', 'the counter service is overloaded', 'counted')

/** Converts a counter's value, and its serialized sketch if requested, to a Redis reply. */
type ReplyFormatter<Result> = (value: Int64, encoded?: Buffer) => Result

/** A counter operation that waits in its partition's queue. */
interface CounterRequest {
  readonly namespace: string
  readonly change: CounterChange
  readonly formatReply: ReplyFormatter<unknown>
}

/**
 * Runs counter operations for Redis commands: parses the keys, submits the operations and formats the RESP
 * replies.
 */
export class RespCounters {
  readonly #port: CounterPort
  readonly #keys = new CounterKeyParser((key) => this.#port.partitionOf(key))

  constructor(port: CounterPort) {
    this.#port = port
  }

  /** Submits one operation on the counter that the first argument names. */
  submit(call: RespCall, createChange: (name: string) => CounterChange, formatReply = integerReply) {
    const counter = this.#keys.parse(call, 0)
    if ('error' in counter) return counter
    return this.#submit(counter, call.principal, createChange(counter.name), formatReply)
  }

  /** Reads or deletes the named counters, and returns how many existed (Redis EXISTS and DEL). */
  async count(call: RespCall, kind: 'get' | 'delete'): Promise<Reply> {
    const values = await this.submitForEachKey(
      call,
      (name) => ({ kind, name }),
      () => 1,
    )
    return 'error' in values ? values : values.filter((value) => value !== null).length
  }

  /**
   * Submits one counter operation per key argument. Returns all replies, or the first error. Submits nothing
   * if any key is invalid.
   */
  async submitForEachKey<Result>(
    call: RespCall,
    createChange: (name: string) => CounterChange,
    formatReply: ReplyFormatter<Result>,
  ): Promise<readonly (Result | ErrorReply | null)[] | ErrorReply> {
    const counters: ParsedCounterKey[] = []
    for (let index = 0; index < call.count; index++) {
      const counter = this.#keys.parse(call, index)
      if ('error' in counter) return counter
      counters.push(counter)
    }
    const replies = await Promise.all(
      counters.map((counter) =>
        this.#submit(counter, call.principal, createChange(counter.name), formatReply),
      ),
    )
    return replies.find(isErrorReply) ?? replies
  }

  /**
   * Submits operations in order on the counter that the first argument names. Returns 1 if any of them
   * changed the counter, 0 if none did, or the first error. `createChanges` may return an error instead.
   */
  async change(call: RespCall, createChanges: (name: string) => CounterChange[] | ErrorReply) {
    const counter = this.#keys.parse(call, 0)
    if ('error' in counter) return counter
    const changes = createChanges(counter.name)
    if ('error' in changes) return changes
    const replies = await Promise.all(
      changes.map((change) => this.#submit(counter, call.principal, change, integerReply)),
    )
    return replies.find(isErrorReply) ?? (replies.includes(1) ? 1 : 0)
  }

  #submit<Result>(
    { namespace, partition }: ParsedCounterKey,
    principal: Principal,
    change: CounterChange,
    formatReply: ReplyFormatter<Result>,
  ): Promise<Result | ErrorReply | null> {
    const user = principal.name
    const send = (requests: readonly CounterRequest[]) => this.#send(partition, principal, requests)
    const request = { namespace, change, formatReply }
    const reply = this.#port.share(partition, { name: user, user, send }, request, changeWeight(change))
    return reply as Promise<Result | ErrorReply | null>
  }

  /** Submits one user's operations as one command per namespace, and returns their formatted replies. */
  async #send(
    partition: number,
    principal: Principal,
    requests: readonly CounterRequest[],
  ): Promise<unknown[]> {
    const replies = new Array<unknown>(requests.length)
    const byNamespace = groupBy(requests.keys(), (index) => requests[index]!.namespace)
    const submitted = Array.from(byNamespace, async ([namespace, indexes]) => {
      const changes = indexes.map((index) => requests[index]!.change)
      const isUnused = changes.every(({ kind }) => kind === 'get') && (await this.#port.isUnused())
      const reply = isUnused
        ? { changed: changes.map(() => NOT_FOUND) }
        : await this.#port.submit(partition, { kind: 'change', namespace, changes }, { principal })
      for (const [position, index] of indexes.entries())
        replies[index] = isRejected(reply)
          ? REJECTIONS[reply.rejected]
          : formatResult((reply as ReplyWith<'changed'>).changed[position]!, requests[index]!)
    })
    await Promise.all(submitted)
    return replies
  }
}

function formatResult(result: CounterChangeResult, { formatReply }: CounterRequest): unknown {
  return 'value' in result ? formatReply(result.value, result.encoded) : errorReply(result)
}

function errorReply(result: CounterChangeError): ErrorReply | null {
  if (result.error === 'limit-exceeded') return respError(`OOM ${result.detail}`)
  return result.error === 'overflow' ? OVERFLOW_ERROR : null
}

function integerReply(value: Int64): Reply {
  return typeof value === 'number' ? value : BigInt(value)
}
