import type { Int64 } from '../../../base/int64.ts'
import type { Principal } from '../../../security/model/access-control.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { respRejections } from '../../../state-machine/service/rejection-messages.ts'
import { type RespCall, type RespLine, type RespValue, respError } from '../../api/resp-command.ts'
import type { CounterChange, CounterChangeError, CounterChangeResult } from '../state/counter-change-batch.ts'
import { CounterKeyParser, type ParsedCounterKey } from './counter-key-parser.ts'
import type { CounterPort } from './group-committer.ts'
import { GroupCommitterPool } from './group-committer-pool.ts'

/** The Redis error for an argument that is not an integer. */
export const NOT_AN_INTEGER_ERROR = respError('ERR value is not an integer or out of range')

const OVERFLOW_ERROR = respError('ERR increment or decrement would overflow')

/** The counter that a Redis command targets, and the user who sent the command. */
export interface CounterTarget extends ParsedCounterKey {
  readonly principal: Principal
}

const REJECTIONS = respRejections('counters', 'the counter service is overloaded', 'counted')

/** Converts a counter's value, and its serialized sketch if requested, to a Redis reply. */
type ReplyFormatter = (value: Int64, encoded?: Buffer) => RespValue

/**
 * Runs counter operations for Redis commands: parses the keys, submits the operations and formats the RESP
 * replies.
 */
export class RespCounters {
  readonly #committers: GroupCommitterPool
  readonly #keys = new CounterKeyParser()

  constructor(port: CounterPort) {
    this.#committers = new GroupCommitterPool(port)
  }

  /** Increments the counter named by the first argument, and returns its new value. */
  add(call: RespCall, by: Int64): RespValue | Promise<RespValue> {
    const counter = this.#keys.parse(call, 0)
    return 'sign' in counter
      ? counter
      : this.#submit(counter, call.principal, { kind: 'add', name: counter.name, by }, integerReply)
  }

  /** Returns the value of the counter named by the first argument (Redis GET). */
  get(call: RespCall): RespValue | Promise<RespValue> {
    const counter = this.#keys.parse(call, 0)
    return 'sign' in counter
      ? counter
      : this.#submit(counter, call.principal, { kind: 'get', name: counter.name }, String)
  }

  /** Returns the values of all counters named by the arguments (Redis MGET). */
  async getAll(call: RespCall): Promise<RespValue> {
    return await this.submitForEachKey(call, (name) => ({ kind: 'get', name }), String)
  }

  /** Reads or deletes the named counters, and returns how many existed (Redis EXISTS and DEL). */
  async count(call: RespCall, kind: 'get' | 'delete'): Promise<RespValue> {
    const values = await this.submitForEachKey(
      call,
      (name) => ({ kind, name }),
      () => 1,
    )
    return 'sign' in values ? values : values.filter((value) => value !== null).length
  }

  /**
   * Submits one counter operation per key argument. Returns all replies, or the first error. Submits nothing
   * if any key is invalid.
   */
  async submitForEachKey(
    call: RespCall,
    createChange: (name: string) => CounterChange,
    formatReply: ReplyFormatter,
  ): Promise<readonly RespValue[] | RespLine> {
    const counters: ParsedCounterKey[] = []
    for (let index = 0; index < call.count; index++) {
      const counter = this.#keys.parse(call, index)
      if ('sign' in counter) return counter
      counters.push(counter)
    }
    const replies = await Promise.all(
      counters.map((counter) =>
        this.#submit(counter, call.principal, createChange(counter.name), formatReply),
      ),
    )
    return replies.find(isError) ?? replies
  }

  /** Parses the argument at `index` as a counter key. Returns a Redis error if the key is invalid. */
  parseTarget(call: RespCall, index: number): CounterTarget | RespLine {
    const counter = this.#keys.parse(call, index)
    return 'sign' in counter ? counter : { ...counter, principal: call.principal }
  }

  /**
   * Submits operations on one counter in order. Returns 1 if any of them changed the counter, 0 if none did,
   * or the first error.
   */
  async change(counter: CounterTarget, changes: readonly CounterChange[]): Promise<RespValue> {
    const replies = await Promise.all(
      changes.map((change) => this.#submit(counter, counter.principal, change, integerReply)),
    )
    return replies.find(isError) ?? (replies.includes(1) ? 1 : 0)
  }

  #submit(
    { namespace, machineKey }: ParsedCounterKey,
    principal: Principal,
    change: CounterChange,
    formatReply: ReplyFormatter,
  ): Promise<RespValue> {
    return new Promise((resolve, reject) => {
      const respond = (result: CounterChangeResult | Rejected): void => {
        if ('value' in result) resolve(formatReply(result.value, result.encoded))
        else resolve(isRejected(result) ? REJECTIONS[result.rejected] : errorReply(result))
      }
      this.#committers.enqueue(machineKey, { namespace, change, principal, respond, fail: reject })
    })
  }
}

function errorReply(result: CounterChangeError): RespLine | null {
  if (result.error === 'limit-exceeded') return respError(`OOM ${result.detail}`)
  return result.error === 'overflow' ? OVERFLOW_ERROR : null
}

function integerReply(value: Int64): RespValue {
  return typeof value === 'number' ? value : { sign: ':', line: value }
}

function isError(value: RespValue): value is RespLine {
  return typeof value === 'object' && value !== null && 'sign' in value && value.sign === '-'
}
