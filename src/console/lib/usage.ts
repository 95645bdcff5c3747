import { createContext } from 'preact'
import type { ClusterUsage } from '../../../sdk/javascript/src/generated/paths.ts'
import { useMissingPermission } from './permissions.ts'
import { useGet } from './use-query.ts'

export type Feature = ClusterUsage['unused'][number]

/** The features that are known to be unused, or undefined while they are being loaded. */
export const UnusedFeatures = createContext<readonly Feature[] | undefined>(undefined)

/** Polls the value of `UnusedFeatures`. Without the permission or after an error, no feature counts as unused. */
export function useUnusedFeatures(): readonly Feature[] | undefined {
  const missing = useMissingPermission(['describe', 'cluster'])
  const { data, error } = useGet('/v1/cluster/usage', missing === null ? {} : null, { refreshMs: 5_000 })
  return missing || error ? [] : data?.unused
}
