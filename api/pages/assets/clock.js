// @ts-check
// Times in the viewer's zone, in a form that lines up in a column.

/** zone is the name of the viewer's time zone. */
export const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** localTime returns a time such as 2026-03-14 09:26:53.589, or "" if there is none. */
export function localTime(/** @type {string|number|null} */ moment) {
  const time = new Date(moment ?? NaN);
  const shifted = new Date(time.getTime() - time.getTimezoneOffset() * 60000);
  return shifted.toJSON()?.slice(0, -1).replace("T", " ") ?? "";
}
