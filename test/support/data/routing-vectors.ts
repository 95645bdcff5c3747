import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../runtime/package-root.ts'

/** The partition of each routing key for each of `counts`. The broker and all SDKs must compute the same. */
export const ROUTING_VECTORS: {
  readonly counts: readonly number[]
  readonly vectors: readonly { readonly key: string; readonly partitions: readonly number[] }[]
} = JSON.parse(readFileSync(join(packageRoot, 'test/sdk/routing-vectors.json'), 'utf8'))
