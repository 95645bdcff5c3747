import type { ComponentChildren } from 'preact'
import { Notice } from '../ui/status.tsx'
import { Time } from '../ui/values.tsx'

/** Shows a pause that a receiver has requested. `children` is the button that ends it. */
export function ThrottledNotice(props: { readonly until: string; readonly children: ComponentChildren }) {
  return (
    <Notice tone="warning" title="The receiver has requested a pause" actions={props.children}>
      It returned HTTP 429 or 503, so nothing is sent until <Time value={props.until} />.
    </Notice>
  )
}
