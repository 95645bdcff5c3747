import type { Principal } from '../../../base/access.ts'
import type { Int64 } from '../../../base/int64.ts'
import { type RespCall, type RespLine, type RespValue, respError } from '../../../base/resp-command.ts'
import { isRefused, type Refused } from '../../../machine/answers.ts'
import { respRefusals } from '../../../machine/system/refusal-texts.ts'
import type { Change, Changed, ChangeFault } from '../changes.ts'
import type { CounterPort } from './commit-group.ts'
import { CommitGroups } from './commit-groups.ts'
import { CounterKeys, type NamedCounter } from './counter-key.ts'

/** The error for an argument that is no whole number. */
export const NO_NUMBER = respError('ERR value is not an integer or out of range')

const OVERFLOW = respError('ERR increment or decrement would overflow')

/** A counter, and the user that named it in a command. */
export interface AskedCounter extends NamedCounter {
  readonly principal: Principal
}

const REFUSALS = respRefusals('counters', 'the counter service is overloaded', 'counted')

/** The reply for the value of a counter, and for the sketch that was asked for. */
type ReplyOf = (value: Int64, packed?: Buffer) => RespValue

/** The counters that the arguments of commands name, and the replies about them. */
export class AskedCounters {
  readonly #groups: CommitGroups
  readonly #keys = new CounterKeys()

  constructor(port: CounterPort) {
    this.#groups = new CommitGroups(port)
  }

  /** Replies with the new value of the counter that the first argument names. */
  add(call: RespCall, by: Int64): RespValue | Promise<RespValue> {
    const counter = this.#keys.read(call, 0)
    return 'sign' in counter
      ? counter
      : this.#ask(counter, call.principal, { kind: 'add', name: counter.name, by }, numberOf)
  }

  /** Replies with the value of the counter that the first argument names. */
  get(call: RespCall): RespValue | Promise<RespValue> {
    const counter = this.#keys.read(call, 0)
    return 'sign' in counter
      ? counter
      : this.#ask(counter, call.principal, { kind: 'get', name: counter.name }, String)
  }

  /** Replies with the value of each counter that is named. */
  async getAll(call: RespCall): Promise<RespValue> {
    return await this.askAll(call, (name) => ({ kind: 'get', name }), String)
  }

  /** Replies with how many of the counters that are named there are, or were. */
  async count(call: RespCall, kind: 'get' | 'delete'): Promise<RespValue> {
    const values = await this.askAll(
      call,
      (name) => ({ kind, name }),
      () => 1,
    )
    return 'sign' in values ? values : values.filter((value) => value !== null).length
  }

  /** The replies for all arguments, or the first error. Nothing happens where one of them names no counter. */
  async askAll(
    call: RespCall,
    changeOf: (name: string) => Change,
    replyOf: ReplyOf,
  ): Promise<readonly RespValue[] | RespLine> {
    const counters: NamedCounter[] = []
    for (let index = 0; index < call.count; index++) {
      const counter = this.#keys.read(call, index)
      if ('sign' in counter) return counter
      counters.push(counter)
    }
    const replies = await Promise.all(
      counters.map((counter) => this.#ask(counter, call.principal, changeOf(counter.name), replyOf)),
    )
    return replies.find(isError) ?? replies
  }

  /** The counter that an argument names, or the error to answer. */
  counterOf(call: RespCall, index: number): AskedCounter | RespLine {
    const counter = this.#keys.read(call, index)
    return 'sign' in counter ? counter : { ...counter, principal: call.principal }
  }

  /** Has changes of a counter decided in their order. Replies with 1 where one of them has changed it, else 0. */
  async change(counter: AskedCounter, changes: readonly Change[]): Promise<RespValue> {
    const replies = await Promise.all(
      changes.map((change) => this.#ask(counter, counter.principal, change, numberOf)),
    )
    return replies.find(isError) ?? (replies.includes(1) ? 1 : 0)
  }

  #ask(
    { namespace, machineKey }: NamedCounter,
    principal: Principal,
    change: Change,
    replyOf: ReplyOf,
  ): Promise<RespValue> {
    return new Promise((resolve, reject) => {
      const answer = (changed: Changed | Refused): void => {
        if ('value' in changed) resolve(replyOf(changed.value, changed.packed))
        else resolve(isRefused(changed) ? REFUSALS[changed.refused] : faultReply(changed))
      }
      this.#groups.ask(machineKey, { namespace, change, principal, answer, fail: reject })
    })
  }
}

function faultReply(changed: ChangeFault): RespLine | null {
  if (changed.fault === 'no-room') return respError(`OOM ${changed.detail}`)
  return changed.fault === 'overflow' ? OVERFLOW : null
}

function numberOf(value: Int64): RespValue {
  return typeof value === 'number' ? value : { sign: ':', line: value }
}

function isError(value: RespValue): value is RespLine {
  return typeof value === 'object' && value !== null && 'sign' in value && value.sign === '-'
}
