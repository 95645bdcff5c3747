import type { ComponentProps } from 'preact'
import { api } from '../../lib/api.ts'
import { useQuery } from '../../lib/use-query.ts'
import { TextField } from '../../ui/fields.tsx'

const NAME_LENGTH_MAX = 249

/** Returns the first topic names that contain `text`. */
export async function findTopics(text: string, signal: AbortSignal): Promise<string[]> {
  const query = { search: text.slice(0, NAME_LENGTH_MAX), limit: 20 }
  const { data } = await api.GET('/v1/topics', { params: { query }, signal })
  return data.topics.map(({ name }) => name)
}

/** A text field that suggests the names of existing topics, and also accepts any other name. */
export function TopicField(props: ComponentProps<typeof TextField>) {
  const { data } = useQuery(
    [props.value],
    async (signal) => ({ data: await findTopics(props.value, signal) }),
    { refreshMs: null, debounceMs: 150 },
  )
  return <TextField {...props} suggestions={data ?? []} />
}
