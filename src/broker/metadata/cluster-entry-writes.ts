import { type ClusterEntryType, entryConfigs, partsOf } from './cluster-entry.ts'
import { alterConfigsCommand, type ConfigAlteration } from './metadata-command.ts'
import type { MetadataNode } from './metadata-node.ts'

const UPDATE_ATTEMPTS_MAX = 5

/** Why an entry was not changed. After `unavailable`, the change may still take effect. */
export class EntryWriteError extends Error {
  readonly kind: 'unavailable' | 'rejected'

  constructor(kind: EntryWriteError['kind'], message: string) {
    super(message)
    this.kind = kind
  }
}

/**
 * Replaces a value by compare-and-swap, and resolves when the local metadata has the result. `change` can be called
 * again. It returns its argument to keep the value, or null to remove it. Configs other than the parts are kept.
 * @throws InvalidEntryError if the stored entry is invalid, which thus is never overwritten
 * @throws EntryWriteError
 */
export async function updateEntry<Value extends object>(
  type: ClusterEntryType<Value>,
  metadata: Pick<MetadataNode, 'image' | 'submit'>,
  name: string,
  change: (value: Value | null) => Value | null,
): Promise<void> {
  const storedParts = () => partsOf(metadata.image.clusterState.get(name) ?? new Map())
  for (let attempt = 1; ; attempt++) {
    const expected = storedParts()
    const value = type.read(metadata.image, name)
    const next = change(value)
    if (next === value) return
    const parts = new Map(next === null ? [] : entryConfigs(next))
    const changes = Array.from({ length: Math.max(parts.size, expected.length) }, (_, index) => {
      const part = parts.get(String(index)) ?? null
      const operation = part === null ? 'delete' : 'set'
      return { name: String(index), operation, value: part, expected: expected[index] ?? null } as const
    })
    try {
      return await alterEntry(metadata, name, changes, false)
    } catch (error) {
      if (!(error instanceof EntryWriteError)) throw error
      if (storedParts().join('') !== expected.join('') && attempt < UPDATE_ATTEMPTS_MAX) continue
      const message = `failed to store the ${type.label} in the cluster metadata: ${error.message}`
      throw new EntryWriteError(error.kind, message)
    }
  }
}

/** Changes the configs of an entry. With `replace`, it removes all others. @throws EntryWriteError */
export async function alterEntry(
  metadata: Pick<MetadataNode, 'submit'>,
  name: string,
  changes: ConfigAlteration['changes'],
  replace: boolean,
): Promise<void> {
  const outcome = await metadata.submit(
    alterConfigsCommand([{ resource: 'cluster', name, replace, changes }]),
  )
  if ('rejected' in outcome) throw new EntryWriteError('unavailable', 'the controller is unavailable')
  const { errorCode, message } = outcome.alterations[0]!
  if (errorCode !== 0) throw new EntryWriteError('rejected', message ?? 'the controller rejected the change')
}

/** Removes an entry, whether it is valid or not. @throws EntryWriteError */
export function removeEntry(metadata: Pick<MetadataNode, 'submit'>, name: string): Promise<void> {
  return alterEntry(metadata, name, [], true)
}
