# Draws the picture of README.md. Each line of standard input is one row of it, with tabs between its fields: a title,
# and for each of the three settings the ratios of all its measurements. A line with only a title is a heading.
BEGIN {
  FS = "\t"
  split("Network volumes, ext4|Network volumes, XFS|Fast local disk", settings, "|")
  split("emulated; against Valkey|emulated; against Valkey|one core; against the fastest peer", remarks, "|")
  width = 880; left = 165; column = 238; step = 24; y = 96
  # The scale is logarithmic, so that half and twice are equally far from 1.
  doubling = 44; slower = "#d55e00"; faster = "#0072b2"; grey = "#5d6879"
}

function position(setting, ratio) { return left + (setting - 1) * column + 100 + doubling * log(ratio) / log(2) }
function rounded(ratio) { return sprintf(ratio < 1 ? "%.2f" : "%.1f", ratio) }
function text(x, y, attributes, content) { return sprintf("<text x=\"%.1f\" y=\"%d\" %s>%s</text>\n", x, y, attributes, content) }
function bar(from, to, color) {
  return sprintf("<path d=\"M%.1f %dH%.1f\" stroke=\"%s\" stroke-width=\"11\" stroke-linecap=\"round\"/>\n", from, y - 4, to, color)
}

# A bar from the worst ratio to the best one, with both as text.
function range(setting, list,    ratios, count, at, worst, best, from, to, one, drawn, label) {
  count = split(list, ratios, " ")
  one = position(setting, 1)
  if (count == 0) return text(one + 8, y, "fill=\"" grey "\" font-size=\"11\"", "not measured")
  worst = best = ratios[1] + 0
  for (at = 2; at <= count; at++) {
    if (ratios[at] + 0 < worst) worst = ratios[at] + 0
    if (ratios[at] + 0 > best) best = ratios[at] + 0
  }
  from = position(setting, worst); to = position(setting, best)
  if (best >= 1) drawn = bar(worst < 1 ? one : from, to, faster)
  if (worst < 1) drawn = drawn bar(from, best < 1 ? to : (one - 5.5 > from ? one - 5.5 : from), slower)
  label = "font-size=\"12\" stroke=\"#f4f6f9\" stroke-width=\"7\" paint-order=\"stroke\""
  if (rounded(worst) != rounded(best)) drawn = drawn text(from - 10, y, "text-anchor=\"end\" " label, rounded(worst))
  return drawn text(to + 10, y, label, rounded(best))
}

NF == 1 { y += step + 6; body = body text(12, y, "font-weight=\"bold\"", $1); next }
{
  y += step
  body = body text(24, y, "", $1)
  for (setting = 1; setting <= 3; setting++) body = body range(setting, $(setting + 1))
}

END {
  height = y + 40
  printf "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %d %d\" font-family=\"sans-serif\" font-size=\"13\">\n", width, height
  printf "<rect width=\"%d\" height=\"%d\" fill=\"white\"/>\n", width, height
  printf "%s", text(12, 26, "font-size=\"16\" font-weight=\"bold\"", "Our rate divided by the peer's, with every write on disk")
  printf "%s", text(12, 46, "fill=\"" grey "\"", "A bar reaches from our worst load of its kind to our best. <tspan fill=\"" faster "\">Blue is faster</tspan>, and <tspan fill=\"" slower "\">orange is slower</tspan>.")
  for (setting = 1; setting <= 3; setting++) {
    one = position(setting, 1)
    printf "<rect x=\"%d\" y=\"62\" width=\"%d\" height=\"%d\" rx=\"6\" fill=\"#f4f6f9\"/>\n", one - 110, column - 8, height - 70
    printf "%s", text(one, 82, "text-anchor=\"middle\" font-weight=\"bold\"", settings[setting])
    printf "%s", text(one, 99, "text-anchor=\"middle\" font-size=\"11\" fill=\"" grey "\"", remarks[setting])
    printf "<path d=\"M%d 112V%d\" stroke=\"%s\"/>\n", one, y + 10, grey
    printf "%s", text(one, y + 24, "text-anchor=\"middle\" font-size=\"11\" fill=\"" grey "\"", "equal")
  }
  printf "%s</svg>\n", body
}
