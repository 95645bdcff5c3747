import { computed, signal } from '@preact/signals'
import type { AccessCheck } from '../../../sdk/javascript/src/client.ts'
import { api } from './api.ts'
import { identity } from './session.ts'

const CHECKS_PER_REQUEST_MAX = 100

/** An ACL operation, resource type and name. Without a name, any resource of the type is sufficient. */
export type Permission = readonly [operation: string, type: string, name?: string]

/** One permission, several that are all required, or null for none. */
export type Permissions = Permission | readonly Permission[] | null

const user = computed(() => identity.value.user)
/**
 * Caches whether the broker allows the current user each ACL permission, keyed by the JSON of the permission.
 */
const decisions = signal<ReadonlyMap<string, boolean>>(new Map())
user.subscribe(() => {
  decisions.value = new Map()
})
/**
 * The permissions, as JSON, whose check by the broker was already requested. Cleared when the user's identity
 * is reloaded, so that they are checked again.
 */
const requested = new Set<string>()
identity.subscribe(() => requested.clear())
const queue: Permission[] = []

async function sendChecks(): Promise<void> {
  const batch = queue.splice(0, CHECKS_PER_REQUEST_MAX)
  if (queue.length > 0) void sendChecks()
  const checks = batch.map(([operation, type, name]) => ({ operation, type, name }) as AccessCheck)
  const response = await api.POST('/v1/access/checks', { body: { checks } }).catch(() => null)
  const updated = new Map(decisions.value)
  for (const [index, permission] of batch.entries()) {
    const key = JSON.stringify(permission)
    // If the check fails, the user can still try: the broker authorizes the actual request.
    updated.set(key, response?.data.results[index]?.allowed ?? updated.get(key) ?? true)
  }
  decisions.value = updated
}

/** Returns whether no ACL or API key scope can hide a resource from the current user. */
export function isUnrestricted(): boolean {
  const { authorization, super_user, credential } = identity.value
  return (super_user || !authorization) && credential !== 'api-key'
}

/**
 * Returns whether the current user has an ACL permission, or undefined while the broker checks it. The
 * calling component renders again when the result arrives.
 */
export function isAllowed(permission: Permission): boolean | undefined {
  if (isUnrestricted()) return true
  const key = JSON.stringify(permission)
  if (!requested.has(key) && queue.push(permission) === 1) queueMicrotask(sendChecks)
  requested.add(key)
  return decisions.value.get(key)
}

/**
 * Returns a sentence that names a permission that the user lacks, null if the user has all of them, or
 * undefined while they are being checked.
 */
export function useMissingPermission(permissions: Permissions): string | null | undefined {
  const all = (typeof permissions?.[0] === 'string' ? [permissions] : (permissions ?? [])) as Permission[]
  const results = all.map(isAllowed)
  const missing = all[results.indexOf(false)]
  if (missing === undefined) return results.includes(undefined) ? undefined : null
  const [operation, type, name] = missing
  const resource = name === undefined ? `a ${type}` : `${type} ${name}`
  return `You need the ${operation} permission on ${type === 'cluster' ? 'the cluster' : resource}.`
}

/** Returns whether the user is known to have the permissions. Use it to skip a read that would be denied. */
export function useAllowed(permissions: Permissions): boolean {
  return useMissingPermission(permissions) === null
}

/** Returns why the user may not make a change that needs `permissions`, or null if the change is allowed. */
export function useDenial(permissions: Permissions): string | null {
  const { read_only } = identity.value
  const missing = useMissingPermission(read_only ? null : permissions)
  if (read_only) return 'This console is read-only (console.read.only).'
  return missing === undefined ? 'Checking your permissions…' : missing
}
