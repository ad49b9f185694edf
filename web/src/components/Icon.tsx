const PATHS = {
  overview: "M3 3h6v8H3zM12 3h5v4h-5zM12 10h5v7h-5zM3 14h6v3H3z",
  tree: "M3 3h6v3H3zM11 8.5h6v3h-6zM11 14h6v3h-6zM6 6v9.5h5M6 10h5",
  bars: "M3 5h14M3 10h10M3 15h6",
  job: "M3 6.5h14V16H3zM7 6.5V4h6v2.5M3 11h14",
  queue: "M3 6v8M6.5 6v8M10 10h7.5M14.5 7l3 3-3 3",
  inbox: "M3 11l2-7h10l2 7v5H3zM3 11h4l1 2h4l1-2h4",
  events: "M2 10h3.5L8 4l4 12 2.5-6H18",
  template: "M7 7h10v10H7zM13 4.5V3H3v10h1.5",
  cluster: "M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h.01M6 14h.01",
  cost: "M10 2v16M14 5.5H8.5a2.25 2.25 0 0 0 0 4.5h3a2.25 2.25 0 0 1 0 4.5H6",
  sheet: "M4.5 2.5h11v15h-11zM7.5 6.5h5M7.5 10h5M10.5 13.5h2",
  wallet: "M3 4.5h14v11H3zM17 8h-5v4h5",
  calendar: "M3 4.5h14V17H3zM3 8.5h14M7 2.5v4M13 2.5v4",
  trend: "M2.5 15l5-5.5 3.5 3L17.5 5M13 5h4.5v4.5",
  bell: "M3.5 14h13L15 11.5V8A5 5 0 0 0 5 8v3.5zM8.5 17h3",
  filter: "M3 4h14l-5.5 6.5V17l-3-2v-4.5z",
  keyboard: "M2 5h16v10H2zM6 12h8M5.5 8.5h.01M8.5 8.5h.01M11.5 8.5h.01M14.5 8.5h.01",
  theme: "M16.5 11.5a7 7 0 1 1-8-8 5.7 5.7 0 0 0 8 8z",
  lock: "M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 6 0v3",
  chevron: "M8 5l5 5-5 5",
};
export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
