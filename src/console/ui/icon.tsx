import type { IconNode } from 'lucide'
import { h } from 'preact'

/** A decorative Lucide icon in the current text colour. */
export function Icon({ of }: { readonly of: IconNode }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      {of.map(([tag, attributes]) => h(tag, attributes))}
    </svg>
  )
}
