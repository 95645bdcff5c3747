import type { RenderableProps } from 'preact'
import { type Permissions, useMissingPermission } from '../lib/permissions.ts'
import { Loaded, Notice } from './status.tsx'

/** Renders its children only if the user may read their data. Otherwise it names the missing permission. */
export function Requires({ permission, children }: RenderableProps<{ readonly permission: Permissions }>) {
  return (
    <Loaded query={{ data: useMissingPermission(permission) }}>
      {(missing) => (missing === null ? children : <Notice tone="neutral">{missing}</Notice>)}
    </Loaded>
  )
}
