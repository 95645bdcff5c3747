import type { Operation } from '../../../base/access.ts'
import { type RespCall, type RespLine, respError } from '../../../base/resp-command.ts'
import type { Right } from '../../../base/rights.ts'
import { machineKeyOf, nameFault } from '../counter-name.ts'

/** The namespace of keys that name none. */
const DEFAULT_NAMESPACE = 'default'
/** The keys whose counters are remembered: most commands are about few of them. */
const REMEMBERED_MAX = 1_000

/** A counter as a client of Redis names it. */
export interface NamedCounter {
  readonly namespace: string
  readonly name: string
  /** The key of the machine that owns it. */
  readonly machineKey: string
}

/** The counters that keys name: `namespace:name`, or a name of the namespace `default`. */
export class CounterKeys {
  #known = new Map<string, NamedCounter>()

  /** The counter that an argument names, or the error to answer. */
  read(call: RespCall, index: number): NamedCounter | RespLine {
    const key = call.text(index)
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const namespace = namespaceOf(key)
    const name = key.slice(key.indexOf(':') + 1)
    const fault = nameFault(namespace, name)
    if (fault !== null)
      return respError(`ERR invalid counter key (expected namespace:name or name): ${fault}`)
    if (this.#known.size === REMEMBERED_MAX) this.#known = new Map()
    const counter = { namespace, name, machineKey: machineKeyOf(namespace, name) }
    this.#known.set(key, counter)
    return counter
  }
}

function namespaceOf(key: string): string {
  const colon = key.indexOf(':')
  return colon < 0 ? DEFAULT_NAMESPACE : key.slice(0, colon)
}

/** The rights on the counters that arguments name, from the one at `from` to before `end`: rules are about namespaces. */
export function rightsOnKeys(
  operation: Operation,
  from = 0,
  end = Number.POSITIVE_INFINITY,
): (call: RespCall) => readonly Right[] {
  return (call) => {
    const namespaces = new Set<string>()
    for (let index = from; index < Math.min(end, call.count); index++)
      namespaces.add(namespaceOf(call.text(index)))
    return [...namespaces].map((name) => ({ operation, type: 'counter', name }))
  }
}
