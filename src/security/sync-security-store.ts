import type { SecurityStore } from './security-store.ts'

/**
 * Waits until this broker has applied all earlier writes to the security tables, by writing a marker and
 * waiting for it. Resolves to null on success, or to an error message.
 * @param nonce A marker value that has never been used before.
 */
export async function syncSecurityStore(store: SecurityStore, nonce: string): Promise<string | null> {
  const [error = null] = await store.change([
    { table: 'cluster-key', name: 'mark', fields: [['mark', nonce]] },
  ])
  return error
}
