import { getOrCreate } from '../../../base/collections.ts'

/** The values that one batch of counter operations has staged, by namespace and then by counter name. */
export class StagedMap<Value> extends Map<string, Map<string, Value>> {
  /** Returns a namespace's staged values. Adds the namespace if it has none yet. */
  in(namespace: string): Map<string, Value> {
    return getOrCreate(this, namespace, emptyMap<Value>)
  }
}

const emptyMap = <Value>() => new Map<string, Value>()
