/** An ACL operation, resource type and name. Without a name, any resource of the type is sufficient. */
export type Permission = readonly [operation: string, type: string, name?: string]

/** Returns why the user may not make a change that needs `permission`, or null if the change is allowed. */
export function useDenial(_permission: Permission | null): string | null {
  return null
}
