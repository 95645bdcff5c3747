import type { IconNode } from 'lucide'
import type { ComponentType } from 'preact'
import type { Permission } from './permissions.ts'
import type { Feature } from './usage.ts'

/** An entry of the console's navigation, with all the pages below its path. */
export interface Section {
  /** The first segment of the URL fragment, such as `topics`. */
  readonly path: string
  readonly label: string
  readonly icon: IconNode
  /** If all of these are unused, the navigation lists the section under "Not in use". */
  readonly features?: readonly Feature[]
  /** Renders the page for the remaining path segments. */
  readonly View: ComponentType<{ readonly segments: readonly string[] }>
  /**
   * Returns the permission required to view the console pages below `#/PATH/NAME`. If the user lacks it, they
   * send no request and show the missing permission.
   */
  readonly pagePermission?: (name: string, ...rest: string[]) => Permission | null
  /** Returns a few names that match the text of the global search. Each has a page at `#/PATH/NAME`. */
  readonly search?: (text: string, signal: AbortSignal) => Promise<readonly string[]>
  /** The permission without which `search` is skipped, so that typing causes no denials in the audit log. */
  readonly searchPermission?: Permission
}
