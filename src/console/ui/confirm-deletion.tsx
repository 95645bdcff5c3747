import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { type Binding, CheckField } from './fields.tsx'
import { Notice } from './status.tsx'

/** The deletion that the change in the open dialog would cause. A submission sets it. */
const deletion = signal<{ readonly change: string; readonly description: string } | null>(null)

/** Ends a submission if its `change` deletes data, unless the user has accepted that in `ConfirmDeletion`. */
export async function requireConfirmed(
  confirmed: string,
  change: unknown,
  describe: () => Promise<string | null>,
) {
  const key = JSON.stringify(change)
  if (confirmed === key) return
  const description = await describe()
  deletion.value = description === null ? null : { change: key, description }
  if (description !== null) throw new Error('Nothing was changed. Confirm the deletion to continue.')
}

/** Shows the deletion that `requireConfirmed` has found, with a checkbox to accept it. */
export function ConfirmDeletion({
  value,
  onChange,
  noun = 'records',
}: Binding<string> & { readonly noun?: string }) {
  useEffect(
    () => () => {
      deletion.value = null
    },
    [],
  )
  if (deletion.value === null) return null
  const { change, description } = deletion.value
  return (
    <Notice tone="warning" title={description}>
      <CheckField
        label={`Delete these ${noun}`}
        value={value === change}
        onChange={(isOn) => onChange(isOn ? change : '')}
      />
    </Notice>
  )
}
