//! Draws a series. The stylesheet sets the colours, and the labels are HTML so that they keep their
//! size when the drawing is stretched.

use std::time::Duration;

use maud::{Markup, PreEscaped, html};
use plotters::prelude::*;
use proto_ids::Timestamp;

use crate::{
    format,
    series::{GAP, Point, WINDOW},
};

const SIZE: (u32, u32) = (1_200, 300);
/// The shortest period on the time axis.
const PERIOD_MIN: Duration = Duration::from_secs(60);

/// Plots `points` up to `now`. The value axis reaches at least `top_min`.
pub(crate) fn figure(
    title: &str,
    points: &[Point],
    now: Timestamp,
    top_min: f64,
    label: fn(f64) -> String,
) -> Markup {
    let peak = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let top = round_up(peak.max(top_min));
    let oldest = points
        .first()
        .map_or(Duration::ZERO, |(at, _)| now.since(*at));
    let minutes = oldest.clamp(PERIOD_MIN, WINDOW).as_secs().div_ceil(60);
    let current = points.last().filter(|(at, _)| now.since(*at) <= GAP);
    html! {
        figure.card.plot {
            figcaption {
                h2 { (title) }
                @if let Some((_, value)) = current { strong { (label(*value)) } }
            }
            div.plot-y aria-hidden="true" { span { (label(top)) } span { (label(top / 2.0)) } span { "0" } }
            div.plot-area role="img" aria-label={ (title) ", peak " (label(peak)) } {
                // The drawing holds only numbers.
                (PreEscaped(draw(points, now, minutes as f64 * 60.0, top).unwrap_or_default()))
                @if points.len() < 2 { p { "Collecting samples." } }
            }
            div.plot-x aria-hidden="true" { span { (format::number(minutes)) " min ago" } span { "now" } }
        }
    }
}

fn draw(points: &[Point], now: Timestamp, seconds: f64, top: f64) -> Option<String> {
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        let mut chart = ChartBuilder::on(&area)
            .build_cartesian_2d(-seconds..0.0, 0.0..top)
            .ok()?;
        for run in points.chunk_by(|(earlier, _), (later, _)| later.since(*earlier) <= GAP) {
            let run = run
                .iter()
                .map(|(at, value)| (-now.since(*at).as_secs_f64(), *value));
            chart
                .draw_series(AreaSeries::new(run, 0.0, BLACK).border_style(BLACK))
                .ok()?;
        }
        area.present().ok()?;
    }
    Some(svg.replacen("<svg ", r#"<svg preserveAspectRatio="none" "#, 1))
}

/// Returns the next of 1, 2, 4, 6, 8 and 10 times a power of ten.
fn round_up(value: f64) -> f64 {
    let unit = 10f64.powf(value.log10().floor());
    let steps = [1.0, 2.0, 4.0, 6.0, 8.0].map(|step| step * unit);
    steps
        .into_iter()
        .find(|step| value <= *step)
        .unwrap_or(10.0 * unit)
}
